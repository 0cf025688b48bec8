//! Operations on HTTP consumers, which are group members that their coordinator runs for the client.
