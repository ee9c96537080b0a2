//! Embeds the console's files in the program.

#![allow(clippy::print_stdout, reason = "Cargo reads a build script's standard output")]
#![allow(clippy::disallowed_methods, reason = "these files are sources, not the broker's data")]

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::path::PathBuf;
use std::{env, fs};

use flate2::Compression;
use flate2::write::GzEncoder;

const CONSOLE: &str = "../../console";

/// The extensions of the files in `console/` that browsers load. The other files are for the type checker.
const TYPES: [(&str, &str); 3] =
    [(".js", "text/javascript; charset=utf-8"), (".css", "text/css; charset=utf-8"), (".svg", "image/svg+xml")];

#[derive(Hash, PartialEq, Eq, PartialOrd, Ord)]
struct File {
    path: String,
    content_type: &'static str,
    bytes: Vec<u8>,
}

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={CONSOLE}");
    pack_console()
}

/// Writes `console.rs`, which `console::files` includes.
fn pack_console() -> io::Result<()> {
    let out = PathBuf::from(env::var("OUT_DIR").map_err(io::Error::other)?);
    let mut files = collect("")?;
    files.sort();
    let index = fs::read_to_string(format!("{CONSOLE}/index.html"))?;
    let mut hasher = DefaultHasher::new();
    (&files, &index).hash(&mut hasher);
    let hash = format!("{:016x}", hasher.finish());

    let mut source = fs::File::create(out.join("console.rs"))?;
    writeln!(source, "const HASH: &str = {hash:?};")?;
    writeln!(source, "const INDEX: &str = {:?};", link(index, &files, &hash))?;
    writeln!(source, "const FILES: &[File] = &[")?;
    for (number, File { path, content_type, bytes }) in files.iter().enumerate() {
        let name = format!("console-{number}.gz");
        let mut encoder = GzEncoder::new(fs::File::create(out.join(&name))?, Compression::best());
        encoder.write_all(bytes)?;
        encoder.finish()?;
        writeln!(source, "File {{ path: {path:?}, content_type: {content_type:?}, gzip: include_bytes!({name:?}) }},")?;
    }
    writeln!(source, "];")
}

fn collect(folder: &str) -> io::Result<Vec<File>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(format!("{CONSOLE}/{folder}"))? {
        let entry = entry?;
        let path = format!("{folder}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            files.extend(collect(&format!("{path}/"))?);
        } else if let Some((_, content_type)) = TYPES.iter().find(|(ending, _)| path.ends_with(ending)) {
            files.push(File { path, content_type, bytes: fs::read(entry.path())? });
        }
    }
    Ok(files)
}

/// The hash in every path keeps a new binary from being mixed with cached files. Preloading saves a round trip for each
/// level of imports.
fn link(mut index: String, files: &[File], hash: &str) -> String {
    for File { path, .. } in files {
        index = index.replace(&format!("=\"{path}\""), &format!("=\"{hash}/{path}\""));
        if path.ends_with(".js") {
            index = index.replace("</head>", &format!("<link rel=\"modulepreload\" href=\"{hash}/{path}\">\n</head>"));
        }
    }
    index
}
