"""A real Kubernetes control plane, and an imitation of the kubelet that runs pods as processes."""
