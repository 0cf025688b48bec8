//! The format of `leader-epoch-checkpoint`: a version line, a count line, then one `epoch start`
//! line per entry.

use trimaran_types::{LeaderEpoch, Offset};

use crate::segment::epochs::{EpochCache, EpochStart};

/// Formats the file's content.
pub(crate) fn format(entries: &[EpochStart]) -> String {
    let mut text = format!("0\n{}\n", entries.len());
    for entry in entries {
        text.push_str(&format!("{} {}\n", entry.epoch, entry.start));
    }
    text
}

/// Parses the file's content. Returns `None` if it is corrupt.
pub(crate) fn parse(text: &str) -> Option<EpochCache> {
    let mut lines = text.lines();
    if lines.next()?.trim() != "0" {
        return None;
    }
    let count: usize = lines.next()?.trim().parse().ok()?;
    let mut entries: Vec<EpochStart> = Vec::new();
    for line in lines.filter(|line| !line.trim().is_empty()) {
        let (epoch, start) = line.trim().split_once(' ')?;
        let epoch = LeaderEpoch(epoch.parse().ok().filter(|&e| e >= 0)?);
        let start = Offset(start.trim().parse().ok().filter(|&s| s >= 0)?);
        let entry = EpochStart { epoch, start };
        // Checking the order while parsing bounds memory use: increasing numbers take more space as
        // text than as entries.
        if entries.last().is_some_and(|last| !entry.follows(last)) {
            return None;
        }
        entries.push(entry);
    }
    (entries.len() == count).then(|| EpochCache::from_entries(entries))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let entry = |epoch, start| EpochStart {
            epoch: LeaderEpoch(epoch),
            start: Offset(start),
        };
        let entries = [entry(0, 0), entry(3, 1200)];
        assert_eq!(format(&entries), "0\n2\n0 0\n3 1200\n");
        assert_eq!(
            parse("0\n2\n0 0\n3 1200\n").expect("good").entries(),
            entries
        );
        assert_eq!(parse("0\n0\n").expect("good").entries(), []);
        for damaged in [
            "",
            "0",
            "1\n0\n",
            "0\n2\n0 0\n",
            "0\n1\n0\n",
            "0\n1\n-1 0\n",
            "0\n2\n3 0\n2 9\n",
            "0\n2\n3 4\n5 4\n",
            "0\nx\n",
        ] {
            assert_eq!(parse(damaged), None, "{damaged:?}");
        }
    }
}
