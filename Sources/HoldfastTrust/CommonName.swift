internal import COpenSSL

/// The name of whom a certificate is for.
package enum CommonName {
    /// - Parameter certificate: By X.509, as DER.
    /// - Returns: `nil` unless its subject has exactly one common name.
    package static func of(_ certificate: [UInt8]) -> String? {
        let read = certificate.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_X509(nil, &start, bytes.count)
        }
        guard let read else { return nil }
        defer { X509_free(read) }
        let subject = X509_get_subject_name(read)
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
