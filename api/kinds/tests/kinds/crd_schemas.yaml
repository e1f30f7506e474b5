# Unusual schemas of `spec` that kube-apiserver accepts, with values that it accepts and rejects.
- schema: {type: array, items: {type: object}, x-kubernetes-preserve-unknown-fields: true}
  valid: [[{unknown: 1}]]
  invalid: [[1]]
- schema:
    type: array
    x-kubernetes-preserve-unknown-fields: true
    items: {type: array, items: {type: object, properties: {a: {type: object}}}}
  valid: [[[{unknown: 1}]]]
  invalid: [[[{a: {unknown: 1}}]]]
- schema: {type: boolean, x-kubernetes-preserve-unknown-fields: true}
  valid: [true]
  invalid: [a]
- schema: {type: object, additionalProperties: false}
  valid: [{}]
  invalid: [{a: 1}]
- schema: {type: object, additionalProperties: true, properties: {a: {type: string}}}
  valid: [{a: b, c: 1}]
  invalid: [{a: 1}]
- schema: {type: object, x-kubernetes-preserve-unknown-fields: true, oneOf: [{properties: {a: {enum: [b]}}}]}
  valid: [{a: b}]
  invalid: [{a: c}]
- schema: {type: object, properties: {a: {type: string}}, allOf: [{description: "", not: {properties: {a: {enum: [b]}}}}]}
  valid: [{a: c}]
  invalid: [{a: b}]
- schema: {x-kubernetes-preserve-unknown-fields: true, anyOf: [{type: integer}, {type: string}]}
  valid: [1, a]
  invalid: [true]
- schema: {type: string, pattern: '^{[\w-.]{1,253}}$', enum: []}
  valid: ["{a-b.c}"]
  invalid: ["{ä}"]
- schema: {type: string, format: duration, x-kubernetes-validations: [{rule: "self >= duration('48h')", message: "too short\n"}]}
  valid: [7d, 1 week, 1d24h]
  invalid: [1d, soon]
- schema: {type: string, maxLength: 9, x-kubernetes-validations: [{rule: 'self.matches(r"^[\w-.]{1,253}$")'}]}
  valid: [a.b]
  invalid: [a b]
- schema: {type: number, multipleOf: 0.1}
  valid: [0.3]
  invalid: [0.35]
- schema: {type: array, items: {type: string, default: a}}
  valid: [[null]]
  invalid: [[1]]
- schema:
    type: array
    x-kubernetes-list-type: map
    x-kubernetes-list-map-keys: [a]
    items: {type: object, required: [a], properties: {a: {x-kubernetes-preserve-unknown-fields: true}}}
  valid: [[{a: 1}, {a: 2}]]
  invalid: [[{a: 1}, {a: 1}]]
