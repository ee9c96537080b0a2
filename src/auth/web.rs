//! The HTTP client for the servers that settings name: an identity provider, a schema registry, a collector of traces and an admin port.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use reqwest::{Client, ClientBuilder, Proxy, Response, Url};

use super::tls::{self, ServerTrust};

/// A redirect is not followed, so that answers come only from the configured address and secrets go nowhere else.
pub fn builder(tls: Arc<rustls::ClientConfig>) -> ClientBuilder {
    let builder = Client::builder().tls_backend_preconfigured(Arc::unwrap_or_clone(tls)).http1_only().no_proxy();
    builder.redirect(reqwest::redirect::Policy::none()).user_agent("oncelog").pool_max_idle_per_host(0)
}

pub fn client(url: &Url, ca_file: Option<&Path>, proxy: Option<Proxy>) -> Result<Client, String> {
    let tls = match url.scheme() {
        "http" => tls::trusting_nobody()?,
        _ => tls::client_config(&ServerTrust::file(ca_file), None)?,
    };
    let builder = proxy.into_iter().fold(builder(tls), ClientBuilder::proxy);
    builder.build().map_err(|_| "its HTTP client cannot be set up".to_owned())
}

/// Returns `None` if the body is longer than `max_bytes`.
pub async fn body(mut response: Response, max_bytes: usize) -> Result<Option<Vec<u8>>, String> {
    let mut body = Vec::new();
    while let Some(part) = response.chunk().await.map_err(|error| explain(&error))? {
        body.extend_from_slice(&part);
        if body.len() > max_bytes {
            return Ok(None);
        }
    }
    Ok(Some(body))
}

/// Names the causes below the library's own error, which quotes the URL and so perhaps a secret.
pub fn explain(error: &reqwest::Error) -> String {
    let causes: Vec<&(dyn Error + 'static)> = super::causes(error).skip(1).collect();
    if let Some(tls) = causes.iter().find_map(|cause| cause.downcast_ref()) {
        return tls::of_protocol(tls, "server");
    }
    let last = causes.last().map_or_else(|| "the request has failed".to_owned(), ToString::to_string);
    match causes.iter().any(|cause| cause.to_string().starts_with("tunnel error")) {
        true => format!("the proxy in HTTPS_PROXY has not opened a tunnel: {last}"),
        false => last,
    }
}
