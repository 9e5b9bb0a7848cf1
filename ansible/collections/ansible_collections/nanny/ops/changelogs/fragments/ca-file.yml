---
bugfixes:
  - events - read a CA file in DER, or in UTF-16 with text before the certificate, as the modules do.
  - A missing or empty CA file is named in the error, which used to say that the control plane did not answer.
