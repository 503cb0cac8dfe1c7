internal import COpenSSL

/// Extracts the subject's common name (CN) from an X.509 certificate.
package enum CertificateCommonName {
    /// Returns the common name of a certificate's subject.
    ///
    /// - Parameter certificate: A DER-encoded X.509 certificate.
    /// - Returns: The name, or `nil` unless the subject has exactly one common name.
    package static func of(_ certificate: [UInt8]) -> String? {
        let x509 = certificate.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_X509(nil, &start, bytes.count)
        }
        guard let x509 else { return nil }
        defer { X509_free(x509) }
        let subject = X509_get_subject_name(x509)
        let index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1)
        guard index >= 0, X509_NAME_get_index_by_NID(subject, NID_commonName, index) < 0 else {
            return nil
        }
        var text: UnsafeMutablePointer<UInt8>?
        let count = ASN1_STRING_to_UTF8(
            &text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)))
        defer { CRYPTO_free(text, nil, 0) }
        guard count > 0 else { return nil }
        return String(
            validating: UnsafeBufferPointer(start: text, count: Int(count)), as: UTF8.self)
    }
}
