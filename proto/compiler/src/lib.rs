//! Generates gRPC clients and servers from `.proto` files. Replaces `tonic-prost-build`, which containerd-client's
//! build script depends on.
//!
//! The upstream crate runs `protoc`, which would have to be installed to build Xebec. This crate parses the files with
//! protox and uses the same code generators as upstream. The workspace's `[patch]` section substitutes it. Cargo allows
//! only one crate of this name, so Xebec's own protocols use it too.

use std::io;
use std::path::Path;

use proc_macro2::TokenStream;
pub use prost_build::Config;
use prost_types::FileDescriptorSet;
use tonic_build::CodeGenBuilder;

/// Path from a service's generated module to the message types.
const MESSAGES_PATH: &str = "super";

/// Code generation options.
pub struct Builder {
    servers: bool,
}

/// Returns a builder that generates clients and servers for all services.
pub fn configure() -> Builder {
    Builder { servers: true }
}

impl Builder {
    /// Sets whether servers are generated.
    #[must_use]
    pub fn build_server(self, enable: bool) -> Builder {
        Builder { servers: enable }
    }

    /// Generates code for `protos` and their imports in `OUT_DIR`.
    pub fn compile_with_config<P: AsRef<Path>>(self, config: Config, protos: &[P], includes: &[P]) -> io::Result<()> {
        let descriptors = protox::compile(protos, includes).map_err(|error| io::Error::other(error.to_string()))?;
        self.compile_fds_with_config(descriptors, config)
    }

    /// Generates code from already parsed file descriptors.
    pub fn compile_fds_with_config(self, descriptors: FileDescriptorSet, mut config: Config) -> io::Result<()> {
        config.service_generator(Box::new(self)).compile_fds(descriptors)
    }
}

impl prost_build::ServiceGenerator for Builder {
    fn generate(&mut self, service: prost_build::Service, code: &mut String) {
        let methods = service.methods.iter().cloned().map(Method).collect();
        let service = Service { descriptor: service, methods };
        let generator = CodeGenBuilder::new();
        let mut tokens = generator.generate_client(&service, MESSAGES_PATH);
        if self.servers {
            tokens.extend(generator.generate_server(&service, MESSAGES_PATH));
        }
        let file = syn::parse2(tokens).expect("tonic generates valid Rust");
        code.push_str(&prettyplease::unparse(&file));
    }
}

/// Adapts a prost service description to tonic.
struct Service {
    descriptor: prost_build::Service,
    methods: Vec<Method>,
}

struct Method(prost_build::Method);

impl tonic_build::Service for Service {
    type Comment = String;
    type Method = Method;

    fn name(&self) -> &str {
        &self.descriptor.name
    }

    fn package(&self) -> &str {
        &self.descriptor.package
    }

    fn identifier(&self) -> &str {
        &self.descriptor.proto_name
    }

    fn methods(&self) -> &[Method] {
        &self.methods
    }

    fn comment(&self) -> &[String] {
        &self.descriptor.comments.leading
    }
}

impl tonic_build::Method for Method {
    type Comment = String;

    fn name(&self) -> &str {
        &self.0.name
    }

    fn identifier(&self) -> &str {
        &self.0.proto_name
    }

    fn codec_path(&self) -> &'static str {
        "tonic_prost::ProstCodec"
    }

    fn client_streaming(&self) -> bool {
        self.0.client_streaming
    }

    fn server_streaming(&self) -> bool {
        self.0.server_streaming
    }

    fn comment(&self) -> &[String] {
        &self.0.comments.leading
    }

    fn deprecated(&self) -> bool {
        self.0.options.deprecated()
    }

    fn request_response_name(&self, messages: &str, _: bool) -> (TokenStream, TokenStream) {
        (message_type_path(messages, &self.0.input_type), message_type_path(messages, &self.0.output_type))
    }
}

/// Returns the path of a message type as seen from a service's module. Empty messages are `()`, and well-known types
/// have absolute paths.
fn message_type_path(messages: &str, message: &str) -> TokenStream {
    let is_absolute = message == "()" || message.starts_with("::");
    let name = if is_absolute { message.to_owned() } else { format!("{messages}::{message}") };
    name.parse().expect("prost generates valid Rust type names")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE_PROTO: &str = r#"
        syntax = "proto3";
        package harbour;
        import "google/protobuf/empty.proto";
        message Beacon { string light = 1; }
        service Harbour {
            // Until it is dark.
            rpc Watch(Beacon) returns (stream Beacon);
            rpc Leave(Beacon) returns (google.protobuf.Empty);
        }
    "#;

    fn generate_code(builder: Builder) -> String {
        let dir = tempfile::tempdir().unwrap();
        let [file, includes] = [dir.path().join("harbour.proto"), dir.path().to_owned()];
        std::fs::write(&file, SAMPLE_PROTO).unwrap();
        let mut config = Config::new();
        config.out_dir(dir.path()).protoc_executable("/there/is/none");
        builder.compile_with_config(config, &[file], &[includes]).unwrap();
        std::fs::read_to_string(dir.path().join("harbour.rs")).unwrap()
    }

    #[test]
    fn generates_messages_and_services_without_protoc() {
        let code = generate_code(configure());
        let expected = [
            "pub struct Beacon",
            "pub mod harbour_client",
            "pub mod harbour_server",
            "/// Until it is dark.",
            "\"/harbour.Harbour/Watch\"",
            "impl tonic::IntoRequest<super::Beacon>",
            "tonic::Response<()>",
        ];
        assert_eq!(expected.iter().find(|part| !code.contains(**part)), None, "{code}");
        assert!(!generate_code(configure().build_server(false)).contains("harbour_server"));
    }
}
