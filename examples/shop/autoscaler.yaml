# Scales the `till` Deployment up under CPU load, and back down soon after the load stops.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: till
  namespace: shop
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: till
  minReplicas: 6
  maxReplicas: 12
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: 20
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 15
