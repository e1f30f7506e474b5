apiVersion: v1
kind: ConfigMap
metadata: {name: texts}
data:
  A_B: ""
  AA: "yes"
  a10: "010"
  a2: "1e3"
  commit: 123e4567
  comment: "b"# note
  date: 2030-01-01
  html: <a href="x">&</a>
  json: '{
    "x": 1
  }'
  lines: |
    one
      two
  ports: 80:22
  repeated: a
  repeated: b
  sentence: &long This sentence is longer than eighty characters, so that it has to continue on the next line.
  sentence2: *long
  spaces: " a \nb"
  star: "*/5 * * * *"
  tab: "a\tb"
  umlaut: Grüße
  zeros: "a\n\n"
