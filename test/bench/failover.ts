// Measures the cost of [failover]: a commit that also renames the leader token, and the time from a
// leader's crash until its standby is up. Both daemons run on this machine, on a local disk.

import { spawn, spawnSync, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { init } from '../../node/site/enroll.ts'
import { openGeneration } from '../../node/site/failover/generation.ts'
import { takeToken } from '../../node/site/failover/leader-token.ts'
import { systemPorts } from '../../node/site/failover/system-ports.ts'
import { firstToken, formatToken, leaderDirectory } from '../../node/site/failover/token-name.ts'
import { openStore, type Store } from '../../node/store/level.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { eventually, exitOf, type Context } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import { benchContext } from './context.ts'
import { currentProgram } from './programs.ts'
import { paired, rateFigure, seconds, timeFigure, type Figure } from './results.ts'

const commitsPerRound = 300
/** The minimum. A larger value only adds its difference to the takeover. */
const afterSeconds = 5
const recordBytes = 65_536

interface SiteSize {
  readonly chunks: number
  readonly databaseBytes: number
}

export async function failoverFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    return [
      await commitFigure(ctx),
      await takeoverFigure(ctx, 'takeover, empty site', { chunks: 0, databaseBytes: 0 }),
      await takeoverFigure(ctx, 'takeover, 100,000 chunks and 1 GB', {
        chunks: 100_000,
        databaseBytes: 1e9,
      }),
    ]
  } finally {
    await ctx.end()
  }
}

async function commitFigure(ctx: Context): Promise<Figure> {
  const [plain, directory] = [await openStore(join(ctx.tmp(), 'db')), ctx.tmp()]
  ctx.after(() => plain.close())
  await (await openStore(join(directory, 'db'))).close()
  mkdirSync(join(directory, leaderDirectory))
  writeFileSync(join(directory, leaderDirectory, formatToken(firstToken)), '')
  const ports = systemPorts(directory, console)
  const token = await takeToken(ports, {
    site: 'a.example',
    holder: 'bench',
    afterSeconds,
    ifLed: 'refuse',
  })
  const fenced = await openGeneration(ports, token)
  const value = randomBytes(256).toString('hex')
  const rate = async (store: Store): Promise<number> => {
    const taken = await seconds(async () => {
      for (let i = 0; i < commitsPerRound; i++) {
        await store.commit([{ table: 'jobs', key: String(i), value }])
      }
    })
    return commitsPerRound / taken
  }
  const pairs = await paired(
    9,
    () => rate(fenced),
    () => rate(plain),
  )
  await fenced.close()
  token.release()
  const figure = rateFigure('commits with [failover]', 'without', '/s', pairs)
  console.log(`${figure.name}: ${figure.ours}, without: ${figure.peer}, ratio ${figure.ratio}`)
  return figure
}

async function takeoverFigure(ctx: Context, name: string, size: SiteSize): Promise<Figure> {
  const directory = join(ctx.tmp(), 'site')
  await init({
    directory,
    site: 'a.example',
    found: 'bench',
    cores: 1,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    set: { 'failover.timeout': `"${afterSeconds}s"`, 'accounts.shared': 'true' },
  })
  await fill(directory, size)
  const leader = startDaemon(ctx, directory)
  await leader.printed('is up')
  const standby = startDaemon(ctx, directory)
  await standby.printed('standby')
  leader.child.kill('SIGKILL')
  const ours = await seconds(() => standby.printed('is up'))
  console.log(`${name}: ${ours.toFixed(1)} s`)
  standby.child.kill('SIGTERM')
  await once(standby.child, 'exit')
  return timeFigure(name, 'failover.timeout', [{ ours, peer: afterSeconds }])
}

/** Adds small chunks, and random records to a table that, like the ledger, is not loaded. */
async function fill(directory: string, { chunks, databaseBytes }: SiteSize): Promise<void> {
  const store = await openStore(join(directory, 'db'))
  const recordsPerCommit = 64
  // LevelDB compresses each of these records separately, so one value is enough.
  const value = randomBytes((recordBytes * 3) / 4).toString('base64')
  for (let first = 0; first * recordBytes < databaseBytes; first += recordsPerCommit) {
    await store.commit(
      Array.from({ length: recordsPerCommit }, (_, i) => ({
        table: 'documentLines',
        key: `bench/${String(first + i).padStart(9, '0')}`,
        value,
      })),
    )
  }
  await store.close()
  for (let i = 0; i < chunks; i++) {
    const hash = sha256Hex(String(i))
    const group = join(directory, 'chunks', 'chunks', hash.slice(0, 2))
    mkdirSync(group, { recursive: true, mode: 0o700 })
    writeFileSync(join(group, hash), String(i))
  }
  // Otherwise the takeover would wait for these writes.
  spawnSync('sync', ['--file-system', directory])
}

function startDaemon(
  ctx: Context,
  directory: string,
): { readonly child: ChildProcess; printed(text: string): Promise<void> } {
  const child = spawn(currentProgram, ['start', '--dir', directory])
  const [exited, exit] = [once(child, 'exit'), exitOf(child)]
  ctx.after(() => (child.kill('SIGKILL'), exited))
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  }
  const unless = (): string | undefined => exit() && `${exit()}: ${output}`
  return {
    child,
    printed: async (text) => {
      await eventually(() => output.includes(text), { unless })
    },
  }
}
