# For Argo CD and other tools that run `helm template`. They cannot read the installed CA, so cert-manager issues the certificates.
tls:
  mode: certManager
  certManager:
    issuerRef: { name: quorate-ca, kind: Issuer }
