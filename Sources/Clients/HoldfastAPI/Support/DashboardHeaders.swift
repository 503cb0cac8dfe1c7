/// The HTTP headers of every response that carries a part of the dashboard to a browser.
package enum DashboardHeaders {
    /// The header fields, as names and values.
    ///
    /// They forbid inline scripts and styles, resources from other origins, and any use of the
    /// response by another site. The referrer policy is `same-origin`, because `no-referrer` would
    /// remove the `Origin` header from form submissions.
    package static let all = [
        ("cache-control", "no-store"),
        (
            "content-security-policy",
            "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; "
                + "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
        ),
        ("cross-origin-opener-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "same-origin"),
        ("x-content-type-options", "nosniff"),
    ]
}
