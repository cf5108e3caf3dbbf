// Measures the staging of 256 MiB, and of 5,000 small files, between two processes over the real
// network on loopback. The baselines are `cp` on the same disk and, if a server can be started,
// `scp` over loopback.
//
// Staging 256 MiB takes as much CPU time as scp, although every byte is hashed and the host keeps a
// copy in its spool. scp spreads its work over four processes and gridnode over two, so the ratio
// is worse on a busy machine than on an idle one.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Network } from '../../node/net/interface.ts'
import { startNetwork } from '../../node/net/network.ts'
import { openChunkStore } from '../../node/staging/chunk-store.ts'
import { fetchTree } from '../../node/staging/transfer.ts'
import { openWorkspace } from '../../node/staging/workspace.ts'
import { entropy } from '../../node/system/entropy.ts'
import { keyPairFromSeed, sha256, sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash, SiteName, TrancheId } from '../../protocol/base/ids.ts'
import { paired, seconds, timeFigure, type Figure } from './results.ts'

const sizeBytes = 256 * 2 ** 20
const smallFiles = 5_000
const rounds = 3
const federation = sha256Hex('bench federation')
const server = 'bench-server' as SiteName

interface Served {
  readonly addresses: readonly string[]
  readonly treeHash: Hash
  stop(): Promise<void>
}

async function startServer(directory: string, file: string): Promise<Served> {
  const program = join(import.meta.dirname, 'programs', 'serve-tree.ts')
  const child = spawn(process.execPath, [program, directory, file, federation], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const [line] = (await once(createInterface({ input: child.stdout }), 'line')) as [string]
  const { addresses, treeHash } = JSON.parse(line) as Omit<Served, 'stop'>
  return {
    addresses,
    treeHash,
    async stop() {
      child.stdin.end()
      await once(child, 'exit')
    },
  }
}

async function connect(served: Served): Promise<Network> {
  let up: () => void
  const isUp = new Promise<void>((resolve) => (up = resolve))
  const network = await startNetwork({
    site: 'bench-client' as SiteName,
    networkSecret: sha256('bench client'),
    listen: ['/ip4/127.0.0.1/tcp/0'],
    members: [
      {
        site: server,
        networkKey: keyPairFromSeed(sha256('bench server')).publicKey,
        addresses: served.addresses,
      },
    ],
    federation,
    onMessage: () => undefined,
    onPeer: (_, state) => {
      if (state === 'up') up()
    },
    onGossip: () => 'ignore',
    onRequest: () => Promise.reject(new Error('no requests here')),
    onFetch: () => {
      throw new Error('nothing to fetch here')
    },
  })
  await isUp
  return network
}

/** Fetches the tree into a new store and writes its files to a new directory, as for a job. */
async function stage(directory: string, served: Served, network: Network): Promise<number> {
  const place = mkdtempSync(join(directory, 'staged-'))
  const store = await openChunkStore({ directory: join(place, 'chunks'), bytesMax: 4 * 2 ** 30 })
  const workspace = await openWorkspace({ spool: join(place, 'spool'), store })
  const spent = await seconds(async () => {
    const manifest = await fetchTree({
      source: {
        fetch: (header, signal, bytes) => network.fetch(server, header, signal, bytes),
      },
      scope: 'in/bench',
      treeHash: served.treeHash,
      store,
      owner: 'bench',
      signal: AbortSignal.timeout(120_000),
    })
    await workspace.place(manifest, workspace.directory('00'.repeat(8) as TrancheId, 0))
  })
  await workspace.close()
  rmSync(place, { recursive: true })
  return spent
}

async function copy(directory: string, argv: readonly string[]): Promise<number> {
  const target = join(directory, 'copied')
  const spent = await seconds(() => {
    const [command = '', ...args] = argv
    const done = spawnSync(command, [...args, target], { stdio: ['ignore', 'ignore', 'pipe'] })
    if (done.status !== 0) throw new Error(`${command} failed: ${String(done.stderr)}`)
  })
  rmSync(target, { recursive: true })
  return spent
}

interface Sshd {
  readonly scp: readonly string[]
  stop(): Promise<void>
}

/**
 * Starts a private server on loopback with its own keys. Returns undefined if none is installed.
 */
async function startSshd(directory: string): Promise<Sshd | undefined> {
  const program = '/usr/sbin/sshd'
  if (!existsSync(program)) return undefined
  const home = join(directory, 'ssh')
  mkdirSync(home, { mode: 0o700 })
  mkdirSync('/run/sshd', { recursive: true, mode: 0o755 })
  for (const name of ['host', 'user']) {
    spawnSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(home, name)])
  }
  spawnSync('cp', [join(home, 'user.pub'), join(home, 'authorized')])
  const port = await freePort()
  const config = [
    `Port ${port}`,
    'ListenAddress 127.0.0.1',
    `HostKey ${join(home, 'host')}`,
    'UsePAM no',
    `AuthorizedKeysFile ${join(home, 'authorized')}`,
    'StrictModes no',
    'PidFile none',
    'PermitRootLogin yes',
    'Subsystem sftp internal-sftp',
    '',
  ]
  writeFileSync(join(home, 'config'), config.join('\n'))
  const child = spawn(program, ['-D', '-f', join(home, 'config')], { stdio: 'ignore' })
  const scp = [
    'scp',
    '-q',
    '-r',
    '-P',
    String(port),
    '-i',
    join(home, 'user'),
    '-o',
    'StrictHostKeyChecking=no',
    '-o',
    'UserKnownHostsFile=/dev/null',
    '-o',
    'BatchMode=yes',
  ]
  return {
    scp,
    async stop() {
      child.kill()
      if (child.exitCode === null) await once(child, 'exit')
    },
  }
}

async function freePort(): Promise<number> {
  const listener = createServer().listen(0, '127.0.0.1')
  await once(listener, 'listening')
  const { port } = listener.address() as { port: number }
  listener.close()
  await once(listener, 'close')
  return port
}

function writeLarge(file: string): void {
  const piece = entropy.randomBytes(2 ** 20)
  const pieces: Uint8Array[] = []
  // Each MiB differs, because the store would deduplicate identical chunks.
  for (let at = 0; at < sizeBytes / 2 ** 20; at++) {
    piece[0] = at & 255
    piece[1] = at >> 8
    pieces.push(piece.slice())
  }
  writeFileSync(file, Buffer.concat(pieces))
}

function writeSmall(folder: string): void {
  for (let at = 0; at < smallFiles; at++) {
    const inner = join(folder, String(at % 20))
    mkdirSync(inner, { recursive: true })
    writeFileSync(join(inner, String(at)), `${at}\n`.repeat(50))
  }
}

export async function stagingFigures(): Promise<Figure[]> {
  const directory = mkdtempSync(join(tmpdir(), 'gridnode-bench-'))
  const sshd = await startSshd(directory)
  try {
    const figures: Figure[] = []
    for (const [name, write] of [
      ['256 MiB staged to a host', writeLarge],
      ['5,000 small files staged', writeSmall],
    ] as const) {
      const place = mkdtempSync(join(directory, 'round-'))
      const input = join(place, 'input')
      write(input)
      const served = await startServer(place, input)
      const network = await connect(served)
      const ours = (): Promise<number> => stage(place, served, network)
      try {
        const cp = (): Promise<number> => copy(place, ['cp', '-r', input])
        figures.push(timeFigure(name, 'cp', await paired(rounds, ours, cp)))
        if (!sshd) continue
        const scp = (): Promise<number> => copy(place, [...sshd.scp, `127.0.0.1:${input}`])
        figures.push(timeFigure(name, 'scp over loopback', await paired(rounds, ours, scp)))
      } finally {
        await network.stop()
        await served.stop()
      }
    }
    return figures
  } finally {
    await sshd?.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}
