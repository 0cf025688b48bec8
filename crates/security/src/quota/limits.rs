//! The configured quotas: whom they apply to, what they limit, and which one wins.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use imbl::OrdMap;
use serde::{Deserialize, Serialize, Serializer};

/// The longest user name or client id of an entity.
const NAME_BYTES_MAX: usize = 4_096;

/// One part of an entity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntityName {
    /// Every name without a quota of its own. Each gets a separate budget.
    Default,
    /// One name.
    Named(String),
}

/// The clients that a quota applies to: a user, a client id, both, or an IP address.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaEntity {
    /// The name of the principal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<EntityName>,
    /// The client id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<EntityName>,
    /// The client's IP address. It excludes the other parts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip: Option<EntityName>,
}

/// The reason why a quota cannot be set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidQuota {
    /// The entity has no part.
    #[error("a quota needs a user, a client id or an IP address")]
    EmptyEntity,
    /// The entity mixes an IP address with other parts.
    #[error("an IP address cannot be combined with a user or a client id")]
    MixedEntity,
    /// The IP address is malformed.
    #[error("the entity of type ip must be an IP address")]
    Address,
    /// A name is too long.
    #[error("a user name or client id in a quota is limited to {NAME_BYTES_MAX} bytes")]
    NameTooLong,
    /// The kind does not apply to the entity.
    #[error("{0} does not apply to this entity: IP addresses have only connection_creation_rate")]
    KindForEntity(QuotaKind),
    /// The value is not a positive number.
    #[error("a quota must be a positive number")]
    NotPositive,
    /// The value has a fraction or is too large.
    #[error("{0} must be a whole number of at most {1}")]
    NotWhole(QuotaKind, i64),
}

impl QuotaEntity {
    /// Checks the combination of parts.
    ///
    /// # Errors
    /// Returns the first rule that the entity breaks.
    pub fn validate(&self) -> Result<(), InvalidQuota> {
        let is_too_long = |part: &Option<EntityName>| matches!(part, Some(EntityName::Named(name)) if name.len() > NAME_BYTES_MAX);
        match (&self.ip, self.user.is_some() || self.client_id.is_some()) {
            (None, false) => Err(InvalidQuota::EmptyEntity),
            (Some(_), true) => Err(InvalidQuota::MixedEntity),
            (Some(EntityName::Named(ip)), _) if ip.parse::<IpAddr>().is_err() => {
                Err(InvalidQuota::Address)
            }
            _ if is_too_long(&self.user) || is_too_long(&self.client_id) => {
                Err(InvalidQuota::NameTooLong)
            }
            _ => Ok(()),
        }
    }

    /// Checks that the entity may have a quota of this kind, with this value if there is one.
    ///
    /// # Errors
    /// Returns the first rule that the quota breaks.
    pub fn validate_quota(
        &self,
        kind: QuotaKind,
        value: Option<QuotaValue>,
    ) -> Result<(), InvalidQuota> {
        self.validate()?;
        if self.ip.is_some() != (kind == QuotaKind::ConnectionCreationRate) {
            return Err(InvalidQuota::KindForEntity(kind));
        }
        let max = match kind {
            QuotaKind::RequestPercentage | QuotaKind::ControllerMutationRate => return Ok(()),
            QuotaKind::ConnectionCreationRate => i32::MAX.into(),
            QuotaKind::ProducerByteRate | QuotaKind::ConsumerByteRate => i64::MAX,
        };
        match value.map(QuotaValue::get) {
            Some(value) if value.fract() != 0.0 || value > max as f64 => {
                Err(InvalidQuota::NotWhole(kind, max))
            }
            _ => Ok(()),
        }
    }
}

impl fmt::Display for QuotaEntity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            ("user", &self.user),
            ("client-id", &self.client_id),
            ("ip", &self.ip),
        ];
        let parts = parts.into_iter().filter_map(|(kind, name)| match name {
            Some(EntityName::Named(name)) => Some(format!("{kind} {name:?}")),
            Some(EntityName::Default) => Some(format!("default {kind}")),
            None => None,
        });
        formatter.write_str(&parts.collect::<Vec<_>>().join(", "))
    }
}

/// What a quota limits. Each broker counts by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuotaKind {
    /// Bytes of produce requests per second.
    ProducerByteRate,
    /// Bytes of fetch responses per second.
    ConsumerByteRate,
    /// Time spent on requests, as a percentage of one thread.
    RequestPercentage,
    /// New connections per second from one IP address.
    ConnectionCreationRate,
    /// Partitions that are created or deleted per second.
    ControllerMutationRate,
}

impl QuotaKind {
    /// All kinds.
    pub const ALL: [Self; 5] = [
        Self::ProducerByteRate,
        Self::ConsumerByteRate,
        Self::RequestPercentage,
        Self::ConnectionCreationRate,
        Self::ControllerMutationRate,
    ];

    /// Returns Kafka's name of the quota.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ConnectionCreationRate => "connection_creation_rate",
            Self::ControllerMutationRate => "controller_mutation_rate",
        }
    }
}

impl FromStr for QuotaKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.name() == text)
            .ok_or_else(|| {
                let text: String = text.chars().take(100).collect();
                let names = Self::ALL.map(Self::name).join(", ");
                format!("unsupported quota {text:?}; use one of {names}")
            })
    }
}

impl fmt::Display for QuotaKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// The limit of a quota: a positive, finite number.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "f64", into = "f64")]
pub struct QuotaValue(f64);

// The value is never NaN.
impl Eq for QuotaValue {}

impl QuotaValue {
    /// Returns the number.
    pub const fn get(self) -> f64 {
        self.0
    }
}

impl TryFrom<f64> for QuotaValue {
    type Error = InvalidQuota;

    fn try_from(value: f64) -> Result<Self, InvalidQuota> {
        match value.is_finite() && value > 0.0 {
            true => Ok(Self(value)),
            false => Err(InvalidQuota::NotPositive),
        }
    }
}

impl From<QuotaValue> for f64 {
    fn from(value: QuotaValue) -> Self {
        value.0
    }
}

/// How a filter selects one part of an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NameFilter {
    /// The part has this name, or is the default.
    Exact(EntityName),
    /// The entity has this part.
    Present,
}

/// A selection of entities. The default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuotaFilter {
    /// Selects by user.
    pub user: Option<NameFilter>,
    /// Selects by client id.
    pub client_id: Option<NameFilter>,
    /// Selects by IP address.
    pub ip: Option<NameFilter>,
    /// Excludes entities with parts that the filter does not mention.
    pub is_strict: bool,
}

impl QuotaFilter {
    /// Returns whether the filter selects `entity`.
    pub fn matches(&self, entity: &QuotaEntity) -> bool {
        let admits = |filter: &Option<NameFilter>, part: &Option<EntityName>| match filter {
            Some(NameFilter::Exact(name)) => part.as_ref() == Some(name),
            Some(NameFilter::Present) => part.is_some(),
            None => !self.is_strict || part.is_none(),
        };
        admits(&self.user, &entity.user)
            && admits(&self.client_id, &entity.client_id)
            && admits(&self.ip, &entity.ip)
    }
}

/// The quotas of one entity. An entity has at least one.
pub type QuotaValues = BTreeMap<QuotaKind, QuotaValue>;

/// The quota that applies to a client, and the clients that share it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// The limit.
    pub limit: QuotaValue,
    /// Whether each user has a separate budget.
    pub is_per_user: bool,
    /// Whether each client id has a separate budget.
    pub is_per_client_id: bool,
}

/// All quotas. Clones share structure. It serialises as a list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuotaSet {
    by_entity: OrdMap<QuotaEntity, QuotaValues>,
}

impl QuotaSet {
    /// Sets a quota, or removes it if `value` is `None`.
    pub fn set(&mut self, entity: &QuotaEntity, kind: QuotaKind, value: Option<QuotaValue>) {
        let mut values = self.by_entity.remove(entity).unwrap_or_default();
        match value {
            Some(value) => values.insert(kind, value),
            None => values.remove(&kind),
        };
        if !values.is_empty() {
            self.by_entity.insert(entity.clone(), values);
        }
    }

    /// Returns a quota of exactly this entity.
    pub fn get(&self, entity: &QuotaEntity, kind: QuotaKind) -> Option<QuotaValue> {
        self.by_entity.get(entity)?.get(&kind).copied()
    }

    /// Returns the entities with their quotas.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, &QuotaValues)> {
        self.by_entity.iter()
    }

    /// Returns the number of entities.
    pub fn len(&self) -> usize {
        self.by_entity.len()
    }

    /// Returns whether there is no quota.
    pub fn is_empty(&self) -> bool {
        self.by_entity.is_empty()
    }

    /// Returns whether `other` is an unchanged clone, in constant time. Equal sets may yield `false`.
    pub fn is_same(&self, other: &Self) -> bool {
        self.by_entity.ptr_eq(&other.by_entity)
    }

    /// Returns the most specific quota of this kind that applies to a client. The user counts for
    /// more than the client id, and a name for more than a default.
    pub fn budget(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<Budget> {
        let choices = |name: &str| {
            let named = EntityName::Named(name.to_owned());
            [Some(named), Some(EntityName::Default), None]
        };
        let (mut entity, mut client_ids) = (QuotaEntity::default(), choices(client_id));
        for user in choices(user) {
            entity.user = user;
            for client_id in &mut client_ids {
                std::mem::swap(&mut entity.client_id, client_id);
                if let Some(limit) = self.get(&entity, kind) {
                    return Some(Budget {
                        limit,
                        is_per_user: entity.user.is_some(),
                        is_per_client_id: entity.client_id.is_some(),
                    });
                }
                std::mem::swap(&mut entity.client_id, client_id);
            }
        }
        None
    }

    /// Returns how many connections per second `address` may open.
    pub fn connection_rate(&self, address: IpAddr) -> Option<QuotaValue> {
        let entity = |name| QuotaEntity {
            ip: Some(name),
            ..QuotaEntity::default()
        };
        let default = entity(EntityName::Default);
        // The entities with an address follow the default. An address has several spellings, so each
        // is parsed.
        let entities = self
            .by_entity
            .range(default.clone()..)
            .map(|(entity, _)| entity);
        let mut addressed = entities.take_while(|entity| entity.ip.is_some());
        let own = addressed.find(|entity| match &entity.ip {
            Some(EntityName::Named(text)) => text.parse() == Ok(address.to_canonical()),
            _ => false,
        });
        self.get(own.unwrap_or(&default), QuotaKind::ConnectionCreationRate)
    }
}

impl Serialize for QuotaSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Entry<'a> {
            entity: &'a QuotaEntity,
            values: &'a QuotaValues,
        }
        serializer.collect_seq(self.iter().map(|(entity, values)| Entry { entity, values }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(text: &str) -> Option<EntityName> {
        match text {
            "" => None,
            "*" => Some(EntityName::Default),
            name => Some(EntityName::Named(name.to_owned())),
        }
    }

    fn entity(user: &str, client_id: &str, ip: &str) -> QuotaEntity {
        QuotaEntity {
            user: part(user),
            client_id: part(client_id),
            ip: part(ip),
        }
    }

    fn value(number: u32) -> Option<QuotaValue> {
        QuotaValue::try_from(f64::from(number)).ok()
    }

    #[test]
    fn most_specific_quota_wins_in_the_order_of_kafka() {
        let order = [
            ("alice", "app"),
            ("alice", "*"),
            ("alice", ""),
            ("*", "app"),
            ("*", "*"),
            ("*", ""),
            ("", "app"),
            ("", "*"),
        ];
        let (mut quotas, kind) = (QuotaSet::default(), QuotaKind::ProducerByteRate);
        for (rank, (user, client_id)) in (1..).zip(order) {
            quotas.set(&entity(user, client_id, ""), kind, value(rank));
        }
        for (rank, (user, client_id)) in (1..).zip(order) {
            let budget = quotas.budget(kind, "alice", "app").unwrap();
            assert_eq!(Some(budget.limit), value(rank));
            assert_eq!(budget.is_per_user, !user.is_empty());
            assert_eq!(budget.is_per_client_id, !client_id.is_empty());
            quotas.set(&entity(user, client_id, ""), kind, None);
        }
        assert!(quotas.is_empty());
    }

    #[test]
    fn connection_rate_matches_any_spelling_of_an_address() {
        let (mut quotas, kind) = (QuotaSet::default(), QuotaKind::ConnectionCreationRate);
        quotas.set(&entity("", "", "0:0:0:0:0:0:0:1"), kind, value(1));
        quotas.set(&entity("a", "", ""), QuotaKind::ProducerByteRate, value(9));
        let rate = |quotas: &QuotaSet, ip: &str| quotas.connection_rate(ip.parse().unwrap());
        assert_eq!(rate(&quotas, "::1"), value(1));
        assert_eq!(rate(&quotas, "10.0.0.1"), None);
        quotas.set(&entity("", "", "*"), kind, value(2));
        assert_eq!(rate(&quotas, "10.0.0.1"), value(2));
    }
}
