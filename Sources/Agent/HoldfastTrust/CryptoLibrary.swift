internal import COpenSSL

/// The process-wide state of OpenSSL.
package enum CryptoLibrary {
    /// Keeps OpenSSL from freeing its state in exit(3), while other threads may still use it.
    ///
    /// Call this before any other function of this module.
    package static func initialize() {
        OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
    }
}
