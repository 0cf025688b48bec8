//! [`Deployment`]: where this process runs, which determines the remedies that it suggests.

/// The variable that the container image sets to `true`.
const CONTAINER_VARIABLE: &str = "TRIMARAN_CONTAINER";

/// Where a process runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deployment {
    /// Outside the container image.
    Machine,
    /// In the image, under Docker or a compatible engine.
    Container,
    /// In the image, in a pod.
    Kubernetes,
}

impl Deployment {
    /// Returns where this process runs.
    pub fn detect() -> Self {
        Self::from_variables(|name| std::env::var(name).ok())
    }

    /// Returns where a process with these environment variables runs.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        if !variable(CONTAINER_VARIABLE).is_some_and(|value| matches!(value.trim(), "true" | "1")) {
            Self::Machine
        } else if variable("KUBERNETES_SERVICE_HOST").is_some() {
            Self::Kubernetes
        } else {
            Self::Container
        }
    }

    /// Returns the name of the program that usually starts the nodes, as `/v1/health` accepts it.
    pub const fn process_manager(self) -> &'static str {
        match self {
            Self::Machine => "systemd",
            Self::Container => "docker",
            Self::Kubernetes => "kubernetes",
        }
    }

    /// Returns where an operator raises the limit on open files.
    pub const fn open_files_setting(self) -> &'static str {
        match self {
            Self::Machine => "`ulimit -n`, or LimitNOFILE in the systemd unit",
            Self::Container => "`docker run --ulimit nofile=N`, or `ulimits` in the Compose file",
            Self::Kubernetes => "a pod inherits it from the container runtime of its host",
        }
    }

    /// Explains how to change a setting, where editing a file is not the usual way.
    pub const fn settings_advice(self) -> Option<&'static str> {
        match self {
            Self::Machine => None,
            Self::Container => Some(
                "In this container, variables override a mounted file: KAFKA_NODE_ID sets node.id.",
            ),
            Self::Kubernetes => Some(
                "With the Helm chart, change settings under `config` in its values. Otherwise use \
                 the pod's variables: KAFKA_NODE_ID sets node.id.",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_image_counts_as_a_container() {
        let detect = |names: &[&str]| {
            Deployment::from_variables(|name| names.contains(&name).then(|| "1".to_owned()))
        };
        let pod = "KUBERNETES_SERVICE_HOST";
        assert_eq!(detect(&[pod]), Deployment::Machine);
        assert_eq!(detect(&[CONTAINER_VARIABLE]), Deployment::Container);
        assert_eq!(detect(&[CONTAINER_VARIABLE, pod]), Deployment::Kubernetes);
    }
}
