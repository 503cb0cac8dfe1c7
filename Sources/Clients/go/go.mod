// The project has no public address yet. Git maps this path to the user's repository.
module holdfast.invalid/holdfast.git/Sources/Clients/go

go 1.19
