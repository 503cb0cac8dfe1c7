/// The endpoints for alerts and silences.
extension AnyEndpoint {
    static let alerts: [AnyEndpoint] = [listAlerts, getSilence, silence, unsilence, testAlert]

    package static let listAlerts = Endpoint(
        .get, "/v1/alerts", permission: .read,
        summary: "List unresolved alerts, silences and failing alert commands.",
        parameters: [.stale], response: .json(AlertList.self))

    package static let getSilence = Endpoint(
        .get, "/v1/keys/{key}/silence", permission: .read,
        summary: "Read the silence of a key from a quorum.", parameters: [.key],
        response: .json(SilenceDocument.self))

    package static let silence = Endpoint(
        .put, "/v1/keys/{key}/silence", permission: .write,
        summary: "Suppress the failure alerts of a key for a time.",
        parameters: [.key, .silenceDuration, .note], response: .json(SilenceDocument.self),
        checkWith: "holdfast alert list")

    package static let unsilence = Endpoint(
        .delete, "/v1/keys/{key}/silence", permission: .write,
        summary: "End the silence of a key. Returns the silence as it was before.",
        parameters: [.key], response: .json(SilenceDocument.self), checkWith: "holdfast alert list")

    package static let testAlert = Endpoint(
        .post, "/v1/keys/{key}/test-alert", permission: .write,
        summary: "Run an alert command once as a test. Returns the status of the job that runs it.",
        parameters: [.key, .testsRecovery, .wait], response: .json(KeyDocument.self),
        checkWith: "holdfast logs 'alerts/test-*'")
}

extension AnyParameter {
    /// The longest silence.
    package static let maxSilence = Duration.seconds(366 * 86_400)

    package static let silenceDuration = duration(
        "for", upTo: maxSilence, "Duration of the silence."
    ).required(orThrow: .invalidQuery("the parameter 'for' is missing"))
    package static let testsRecovery = flag("recovery", "Run `on_recovery`, not `on_failure`.")
}
