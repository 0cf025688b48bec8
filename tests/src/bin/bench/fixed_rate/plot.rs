//! Draws latency against throughput as an SVG image, with both axes logarithmic.

/// The latencies at one rate.
#[derive(Debug, Clone, Copy)]
pub(super) struct Point {
    pub(super) rate: u32,
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
}

/// The points of one durability.
#[derive(Debug)]
pub(super) struct Series {
    pub(super) name: &'static str,
    pub(super) points: Vec<Point>,
}

/// A logarithmic axis, from one power of ten to another.
struct Axis {
    exponents: (i32, i32),
    pixels: (f64, f64),
}

impl Axis {
    /// Returns the shortest axis that includes all `values`, which must be positive.
    fn covering(values: impl Iterator<Item = f64> + Clone, pixels: (f64, f64)) -> Self {
        let low = values.clone().fold(f64::MAX, f64::min).log10().floor() as i32;
        let high = values.fold(f64::MIN_POSITIVE, f64::max).log10().ceil() as i32;
        let exponents = (low, high.max(low + 1));
        Self { exponents, pixels }
    }

    fn pixel(&self, value: f64) -> f64 {
        let ((low, high), (start, end)) = (self.exponents, self.pixels);
        let share = (value.log10() - f64::from(low)) / f64::from(high - low);
        (start + share * (end - start)).round()
    }

    /// Returns each power of ten and its pixel.
    fn ticks(&self) -> impl Iterator<Item = (f64, f64)> {
        let values = (self.exponents.0..=self.exponents.1).map(|it| 10_f64.powi(it));
        values.map(|value| (value, self.pixel(value)))
    }
}

const LEFT: f64 = 70.0;
const RIGHT: f64 = 540.0;
const TOP: f64 = 40.0;
const BOTTOM: f64 = 310.0;
const COLOURS: [&str; 2] = ["#d55e00", "#0072b2"];

/// Returns the image, with a solid line for each series' p50 and a dashed one for its p99.
pub(super) fn render(all_series: &[Series]) -> String {
    let points = all_series.iter().flat_map(|series| &series.points);
    let x = Axis::covering(points.clone().map(|it| it.rate.into()), (LEFT, RIGHT));
    let y = Axis::covering(points.flat_map(|it| [it.p50_ms, it.p99_ms]), (BOTTOM, TOP));
    let text = |x: f64, y: f64, anchor: &str, text: &str| {
        format!(r#"<text x="{x}" y="{y}" text-anchor="{anchor}">{text}</text>"#)
    };
    let mut elements = vec![
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 720 360" font-family="sans-serif" font-size="13">"#.to_owned(),
        r#"<rect width="720" height="360" fill="white"/>"#.to_owned(),
        text(LEFT, TOP - 16.0, "start", "Latency from producer to consumer"),
        text((LEFT + RIGHT) / 2.0, BOTTOM + 40.0, "middle", "Records per second"),
    ];
    let grid = |path: String| format!(r##"<path d="{path}" stroke="#ccc"/>"##);
    for (rate, at) in x.ticks() {
        elements.push(grid(format!("M{at} {TOP}V{BOTTOM}")));
        elements.push(text(at, BOTTOM + 18.0, "middle", &rate.to_string()));
    }
    for (ms, at) in y.ticks() {
        elements.push(grid(format!("M{LEFT} {at}H{RIGHT}")));
        elements.push(text(LEFT - 8.0, at + 4.0, "end", &format!("{ms} ms")));
    }
    let mut legend_y = TOP;
    for (series, colour) in all_series.iter().zip(COLOURS.iter().cycle()) {
        for (percentile, dashes) in [("p99", "6 4"), ("p50", "none")] {
            let style = format!(
                r#"fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}""#
            );
            let corners = series.points.iter().map(|point| {
                let ms = if percentile == "p50" {
                    point.p50_ms
                } else {
                    point.p99_ms
                };
                format!("{},{}", x.pixel(point.rate.into()), y.pixel(ms))
            });
            let corners = corners.collect::<Vec<_>>().join(" ");
            elements.push(format!(r#"<polyline points="{corners}" {style}/>"#));
            legend_y += 20.0;
            elements.push(format!(
                r#"<path d="M{} {legend_y}h26" {style}/>"#,
                RIGHT + 20.0
            ));
            let label = format!("{}, {percentile}", series.name);
            elements.push(text(RIGHT + 54.0, legend_y + 4.0, "start", &label));
        }
    }
    elements.join("\n") + "\n</svg>\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_are_placed_on_logarithmic_axes() {
        let point = |rate, p50_ms, p99_ms| Point {
            rate,
            p50_ms,
            p99_ms,
        };
        let points = vec![
            point(100, 1.0, 10.0),
            point(1_000, 10.0, 100.0),
            point(10_000, 1.0, 1.0),
        ];
        let image = render(&[Series {
            name: "synced",
            points,
        }]);
        assert!(
            image.contains(r#"points="70,310 305,175 540,310""#),
            "{image}"
        );
        assert!(
            image.contains(r#"points="70,175 305,40 540,310""#),
            "{image}"
        );
        assert!(image.contains(">100 ms<") && image.contains(">synced, p99<"));
    }
}
