"""Two real etcd members with the product's spare launcher and adapter, but without agents."""
