#ifndef C_OPENSSL_SHIM_H
#define C_OPENSSL_SHIM_H

/* OpenSSL's keys, certificates and hashes, from Debian's libssl-dev. Nothing of ours. */
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#endif
