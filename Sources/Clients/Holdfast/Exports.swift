// The client returns the documents of the HTTP API, so `import Holdfast` must make them visible.
@_exported public import HoldfastAPI
