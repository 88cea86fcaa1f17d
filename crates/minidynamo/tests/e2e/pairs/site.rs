//! Three machines that share a backup store. Each has a server and a member of ZooKeeper.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;

use rustix::process::Signal;
use zookeeper::testing::Ensemble;

use crate::backup_keys::create_key;
use crate::support::{Directory, Process, free_port};

/// The names of the backup keys that a case can give to the machines.
pub(super) const KEYS: [&str; 3] = ["first", "second", "third"];

pub(super) struct Site {
    // Fields are dropped in this order: our processes, ZooKeeper, their files.
    pub(super) machines: Vec<Machine>,
    pub(super) zookeeper: Ensemble,
    directory: Directory,
    /// The triggers' function, which never answers.
    function: TcpListener,
    /// How many machines the site has had.
    count: usize,
}

pub(super) struct Machine {
    pub(super) server: Process,
    pub(super) router: String,
    pub(super) node: String,
    keys: PathBuf,
}

impl Site {
    /// Starts ZooKeeper, but no server.
    pub(super) async fn new() -> Self {
        let mut site = Self {
            machines: Vec::new(),
            zookeeper: Ensemble::start(3).await,
            directory: Directory::of_this_test(),
            function: TcpListener::bind("127.0.0.1:0").unwrap(),
            count: 0,
        };
        fs::create_dir(site.store()).unwrap();
        for name in KEYS {
            create_key(site.key_file(name).to_str().unwrap()).await;
        }
        site.machines = (0..3).map(|_| site.empty_machine()).collect();
        site
    }

    pub(super) fn store(&self) -> PathBuf {
        self.directory.path().join("store")
    }

    fn unmounted_store(&self) -> PathBuf {
        self.directory.path().join("unmounted")
    }

    pub(super) fn unmount_store(&self) {
        fs::rename(self.store(), self.unmounted_store()).unwrap();
        fs::create_dir(self.store()).unwrap();
    }

    /// Fails if a server has written to the empty directory.
    pub(super) fn mount_store(&self) {
        fs::rename(self.unmounted_store(), self.store()).unwrap();
    }

    fn key_file(&self, name: &str) -> PathBuf {
        self.directory.path().join(format!("{name}.key"))
    }

    pub(super) fn key_id(&self, name: &str) -> String {
        let text = fs::read_to_string(self.key_file(name)).unwrap();
        let line = text.lines().find(|it| !it.starts_with('#')).unwrap();
        line.split_once(' ').unwrap().0.to_owned()
    }

    fn empty_machine(&mut self) -> Machine {
        self.count += 1;
        let name = format!("machine{}", self.count);
        let folder = self.directory.path().join(&name);
        fs::create_dir(&folder).unwrap();
        let keys = folder.join("backup.keys");
        let router_port = free_port();
        let node_port = free_port();
        let arguments = [
            "server".to_owned(),
            format!("--zookeeper={}/minidynamo", self.zookeeper.hosts()),
            format!("--data-dir={}", folder.join("data").display()),
            format!("--grpc-port={router_port}"),
            format!("--datanode-port={node_port}"),
            "--admin-listen=127.0.0.1:0".to_owned(),
            "--dynamodb-listen=127.0.0.1:0".to_owned(),
            "--min-free-space=256MiB".to_owned(),
            "--session-timeout=4s".to_owned(),
            format!("--backup-store=file://{}", self.store().display()),
            format!("--backup-keys={}", keys.display()),
            "--backup-recovery-days=7".to_owned(),
            format!(
                "--function=ship=http://{}",
                self.function.local_addr().unwrap()
            ),
        ];
        Machine {
            server: Process::new(&self.directory, &name, arguments),
            router: format!("http://127.0.0.1:{router_port}"),
            node: format!("127.0.0.1:{node_port}"),
            keys,
        }
    }

    /// Replaces a machine's file of keys by one with these keys.
    pub(super) fn give_keys(&self, index: usize, names: &[&str]) {
        let machine = &self.machines[index];
        let read = |name: &&str| fs::read_to_string(self.key_file(name)).unwrap();
        let staged = machine.keys.with_extension("new");
        // The copy brings the permissions that a server demands.
        fs::copy(self.key_file(names[0]), &staged).unwrap();
        fs::write(&staged, names.iter().map(read).collect::<String>()).unwrap();
        fs::rename(staged, &machine.keys).unwrap();
        if machine.server.is_running() {
            machine.server.signal(Signal::HUP);
        }
    }

    pub(super) async fn start_servers(&mut self, indices: &[usize]) {
        for &index in indices {
            self.machines[index].server.spawn();
        }
        for &index in indices {
            self.machines[index].server.wait_ready().await;
        }
    }

    pub(super) fn switch_off(&mut self, index: usize) {
        self.machines[index].server.kill();
        self.zookeeper.kill(index);
    }

    /// Puts an empty machine in the place of this one, and returns the old one. Neither runs.
    pub(super) fn replace(&mut self, index: usize) -> Machine {
        self.switch_off(index);
        self.zookeeper.erase(index);
        let empty = self.empty_machine();
        std::mem::replace(&mut self.machines[index], empty)
    }
}
