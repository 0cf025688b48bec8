//! Patterns are accepted and match as they do in RE2/J.

use crate::test_world::topic;
use crate::{InvalidPattern, Pattern, TopicPattern};

/// Results recorded from RE2/J 1.8. The first line has the names, separated by tabs. Each other line has a
/// pattern, a tab, and either `invalid` or a 0 or 1 for each name.
const RECORDED: &str = include_str!("re2j_results.txt");

#[test]
fn patterns_behave_as_in_re2j() {
    let mut lines = RECORDED.lines();
    let names: Vec<&str> = lines.next().unwrap().split('\t').collect();
    let mut mismatches = Vec::new();
    for line in lines {
        let (text, expected) = line.split_once('\t').unwrap();
        let actual = Pattern::new(text).map_or("invalid".to_owned(), |pattern| {
            let digit = |name: &&str| if pattern.matches(name) { '1' } else { '0' };
            names.iter().map(digit).collect()
        });
        if actual != expected {
            mismatches.push(format!("{text}: {actual}, expected {expected}"));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn a_list_of_a_thousand_topics_fits_and_larger_patterns_are_rejected() {
    let names: Vec<String> = (0..1_000).map(|n| format!(r"shop\.orders-{n}")).collect();
    let pattern = Pattern::new(&names.join("|")).unwrap();
    assert!(pattern.matches("shop.orders-999"));
    let too_long = Pattern::new(&"a".repeat(32_768));
    assert!(matches!(too_long, Err(InvalidPattern::TooLong { .. })));
    let too_large = Pattern::new("((a{1000}){1000}){1000}");
    assert!(matches!(too_large, Err(InvalidPattern::Syntax { .. })));
}

#[test]
fn only_http_patterns_skip_internal_topics() {
    let http = TopicPattern::new(".*").unwrap();
    let kafka = TopicPattern::from_heartbeat(".*").unwrap();
    for (name, is_internal) in [
        ("__debezium-heartbeat.shop", false),
        ("__consumer_offsets", true),
        ("__transaction_state", true),
    ] {
        assert_eq!(http.matches(&topic(name)), !is_internal, "{name}");
        assert!(kafka.matches(&topic(name)), "{name}");
    }
}

#[test]
fn http_patterns_accept_both_syntaxes() {
    for text in [r"\Qa.b\E", r"(?x) a \. b", r"[a-z&&[^x]]\.b"] {
        let pattern = TopicPattern::new(text).unwrap();
        assert!(pattern.matches(&topic("a.b")), "{text}");
        assert!(!pattern.matches(&topic("axb")), "{text}");
    }
}
