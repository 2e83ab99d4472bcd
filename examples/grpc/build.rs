// SPDX-License-Identifier: CC0-1.0
//! Generates the gRPC client and server for the messages in `src/proto.rs`, without `protoc`.

use tonic_build::manual::{Builder, Method, Service};

fn method(name: &str, route: &str, input: &str, output: &str) -> Method {
    Method::builder()
        .name(name)
        .route_name(route)
        .input_type(format!("super::{input}"))
        .output_type(format!("super::{output}"))
        .codec_path("tonic_prost::ProstCodec")
        .build()
}

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let service = Service::builder()
        .package("kv")
        .name("Kv")
        .method(method("execute", "Execute", "Command", "Reply"))
        .method(method("fetch", "Fetch", "FetchRequest", "Bucket"))
        .method(method("release", "Release", "ReleaseRequest", "Empty"));
    Builder::new().compile(&[service.build()]);
}
