# The only required value.
image:
  repository: example/xenon
