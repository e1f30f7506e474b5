# Removes the empty and default fields that only kubectl prints in generated objects.
/^status:/,$d
/: {}$/d
/dnsPolicy: ClusterFirst/d
