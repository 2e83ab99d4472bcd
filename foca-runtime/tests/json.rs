//! JSON serialization of views.

use std::collections::BTreeMap;
use std::time::SystemTime;

use foca_runtime::{NodeId, View};

#[test]
fn members_are_objects_with_their_tags() {
    let id = NodeId::new(([10, 0, 0, 3], 7946).into(), 5);
    let tags = [("name", "db\"3"), ("role", "db")];
    let tags: BTreeMap<String, String> = tags.map(|(key, tag)| (key.into(), tag.into())).into();
    let view: View = View::from_meta([(id, tags)]);
    let text = serde_json::to_string(&view).expect("it is text");
    let (text, since) = text.rsplit_once(':').expect("a time");
    let expected = concat!(
        r#"[{"addr":"10.0.0.3:7946","generation":5,"state":"alive","me":false,"#,
        r#""tags":{"name":"db\"3","role":"db"},"name":"db\"3","since""#
    );
    assert_eq!(text, expected);
    let since: f64 = since.trim_end_matches("}]").parse().expect("a number");
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    assert!((now.expect("after 1970").as_secs_f64() - since).abs() < 60.0);
}
