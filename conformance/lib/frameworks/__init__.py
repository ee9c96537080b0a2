"""What the stacks share that start their own brokers and kill them together with a framework's processes."""
