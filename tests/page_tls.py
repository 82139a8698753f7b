"""Follows the README: three nodes with TLS, a job under a lease, and a browser that imports the certificates and shows that lease.
`tests/http.sh` calls it.

    python3 tests/page_tls.py PROGRAM PORT

The nodes use the six ports after PORT.
"""
import os, subprocess, sys, tempfile

from browser import Browser, wait_for


def run(command):
    subprocess.run(command, shell=True, check=True, stdout=subprocess.DEVNULL)


def look(home, address, what, script):
    """Opens the page in a new browser. The preference stands for the user, who chooses the certificate in a dialog."""
    choice = {f"{address},*": {"setting": {"filters": [{}]}}}
    browser = Browser(home, {"profile": {"content_settings": {"exceptions": {"auto_select_certificate": choice}}}})
    try:
        browser.ask("/url", url=address)
        wait_for(what, browser, f"return /^Node . leads/.test(document.title) && {script}")
    finally:
        browser.end()


def check(program, port, home, start):
    run(f"'{program}' init --port {port + 1}")
    for node in (1, 2, 3):
        start("serve", "--config", f"node{node}.toml", "--http", f"127.0.0.1:{port + 3 + node}")
    os.environ.update(QUORATE_NODES=",".join(f"127.0.0.1:{port + node}" for node in (1, 2, 3)), QUORATE_IDENTITY="keys/admin.pem")
    start("lease", "run", "nightly", "--", "sleep", "600")
    run("openssl pkcs12 -export -in keys/admin.pem -out keys/admin.p12 -passout pass:quorate")

    # Chromium on Linux keeps what its user imports in this database.
    store, address = "-d sql:.pki/nssdb", f"https://localhost:{port + 5}"
    run(f"mkdir -p .pki/nssdb && certutil {store} -N --empty-password && certutil {store} -A -n quorate -t C,, -i keys/authority.pem")
    look(home, address, "how to import a certificate", "document.getElementById('late').innerText.includes('openssl pkcs12')")
    run(f"pk12util {store} -i keys/admin.p12 -W quorate")
    look(home, address, "the lease of the job", "document.getElementById('leases').innerText.includes('nightly')")


def main(program, port):
    processes = []
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home, open("tls.log", "w") as log:
        os.chdir(home)
        try:
            check(program, int(port), home, lambda *arguments: processes.append(subprocess.Popen([program, *arguments], stderr=log)))
        finally:
            for process in processes:
                process.kill()
                process.wait()


main(*sys.argv[1:])
