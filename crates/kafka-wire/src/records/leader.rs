//! The fields with which a response redirects its client to a partition's leader (KIP-951).

use crate::codec::messages;

messages! {
    /// The leader of a partition, as far as the responding broker knows.
    pub struct CurrentLeader {
        /// The leader's broker id, or -1 if there is none.
        pub leader_id: i32 = -1,
        /// The partition's leader epoch.
        pub leader_epoch: i32 = -1,
    }

    /// The address of a broker that the response names as a leader.
    pub struct NodeEndpoint {
        /// The broker's id.
        pub node_id: i32,
        /// The host name or IP address.
        pub host: String,
        /// The TCP port.
        pub port: i32,
        /// The broker's rack, if it has one.
        pub rack: Option<String>,
    }
}
