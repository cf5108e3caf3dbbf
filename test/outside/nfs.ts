// Failover on the Linux NFS server and client: the leader's link to the server is cut and restored.
// Everything runs in one virtual machine. Each head node has its own network,
// mount and host name namespaces, and therefore its own NFS client and caches.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobSummary, SubmitResponse } from '../../protocol/api/jobs.ts'
import { prepare } from '../e2e/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import {
  bootNfsServer,
  gridnode,
  startClient,
  versions,
  type NfsServer,
} from '../manual/nfs-server.ts'

const t = suite('failover on NFS')
let machine: NfsServer

const settings = [
  'failover.timeout=10s',
  'scheduler.sandbox=none',
  // Jobs stay queued, because only their acknowledgment matters here.
  'scheduler.draining=true',
  'accounts.shared=true',
]

/** Connects to the daemon, runs a command, submits a job, and prints the response, if any. */
const lateRequest = `
import socket, subprocess, sys
path, note, *command = sys.argv[1:]
body = open(note, 'rb').read()
connection = socket.socket(socket.AF_UNIX)
connection.connect(path)
subprocess.run(command, check=True)
head = b'POST /v1/jobs HTTP/1.0\\r\\nContent-Type: text/plain\\r\\nContent-Length: %d\\r\\n\\r\\n'
connection.sendall(head % len(body) + body)
print('sent', flush=True)
try:
    print(connection.recv(4096).decode(), end='')
except ConnectionResetError:
    pass
print('closed')
`

t.before(async (ctx) => {
  machine = await bootNfsServer(ctx, '10.0.0.0/16')
  writeFileSync(join(machine.shared, 'late.py'), lateRequest)
})

for (const [index, version] of versions.entries()) {
  t(
    `[FAILOVER-4] a leader cut off from NFS ${version} acknowledges no more jobs and exits`,
    async () => {
      const directory = `/srv/nfs/site${index}`
      const first = await openHead(2 * index + 1, version, directory)
      const second = await openHead(2 * index + 2, version, directory)
      await first.run(
        `${gridnode} init --dir ${directory} --found testers --cores 1 --memory 512MiB ` +
          `--listen /ip4/127.0.0.1/tcp/7700 --set ${settings.join(' --set ')} a.example`,
      )
      await first.start()
      await first.untilLogged(/is up at/)
      await second.start()
      await second.untilLogged(new RegExp(`is led by ${first.name}`))
      const before = await first.submit()

      const cut = `nsenter -t 1 -n ip link set ${first.name} down`
      const late = `${first.name}.late`
      await run(
        `/run/${first.name} python3 /admin/shared/late.py ${directory}/node.sock ` +
          `${await writeJob()} ${cut} >/admin/shared/${late} 2>&1 &`,
      )
      await second.untilLogged(new RegExp(`${first.name} was silent for 10s; taking over`))
      await second.untilLogged(/is up at/)
      const during = await second.submit()
      assert.equal(readShared(late), 'sent\n')
      assert.notMatch(first.log(), /exit code/)

      await run(`ip link set ${first.name} up`)
      await first.untilLogged(/exit code \d+/)
      assert.match(first.log(), /no longer leads a\.example and ends: ENOENT.*\nexit code 1\n$/)
      await eventually(() => readShared(late).endsWith('closed\n'))
      assert.equal(readShared(late), 'sent\nclosed\n')
      assert.match(
        await run(`ls /srv/export/site${index}/leader`),
        new RegExp(`^2_2_\\d+_\\d+_${second.name}-\\S+\n$`),
      )
      const after = await second.submit()
      const rows = await second.request<JobSummary[]>('/v1/jobs?state=all')
      assert.equal(rows.map(({ job }) => job).toSorted(), [before, during, after].toSorted())
      await second.kill()
    },
  )
}

/** A head node, with the daemon that it runs on `directory`. */
async function openHead(number: number, version: string, directory: string) {
  const name = `head${number}`
  await run(startClient(name, `10.0.${number}`, version))
  const within = (command: string): Promise<string> => run(`/run/${name} ${command}`)
  const log = (): string => readShared(`${name}.log`)
  const request = async <Result>(path: string, options = ''): Promise<Result> => {
    const curl = `curl -sS --fail-with-body -m 120 --unix-socket ${directory}/node.sock`
    return JSON.parse(await within(`${curl} ${options} 'http://localhost${path}'`)) as Result
  }
  return {
    name,
    log,
    request,
    run: within,
    start: () =>
      run(`(
        /run/${name} ${gridnode} start --dir ${directory} &
        echo $! >/run/${name}.pid
        wait $! && echo 'exit code 0' || echo "exit code $?"
      ) >/admin/shared/${name}.log 2>&1 &`),
    kill: () => run(`kill -KILL "$(cat /run/${name}.pid)"`),
    async untilLogged(pattern: RegExp): Promise<void> {
      let text = ''
      await eventually(() => pattern.test((text = log())), {
        what: `${name} logs ${pattern.source}`,
        unless: () => (/exit code/.test(text) && !pattern.test(text) ? text : undefined),
      })
    },
    async submit(): Promise<string> {
      const options = `-H 'content-type: text/plain' --data-binary @${await writeJob()}`
      return (await request<SubmitResponse>('/v1/jobs', options)).job
    },
  }
}

let jobsWritten = 0

/** Returns the path of a signed job in the virtual machine. */
async function writeJob(): Promise<string> {
  const name = `job${jobsWritten++}`
  writeFileSync(join(machine.shared, name), (await prepare({ script: '#!/bin/sh\ntrue\n' })).note)
  return `/admin/shared/${name}`
}

function readShared(name: string): string {
  return readFileSync(join(machine.shared, name), 'utf8')
}

function run(script: string): Promise<string> {
  return machine.run(script)
}
