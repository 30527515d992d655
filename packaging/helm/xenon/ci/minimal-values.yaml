# The required values. Only a rendering without a cluster needs existingSecret.
image:
  repository: example/xenon
existingSecret: shop-xenon
