// Provides the installed batch commands in front of a fixture daemon and a scripted Slurm, whose
// commands log what has started them: the client, which they may replace, or a command's own process.

import { spawn, type ChildProcess } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { lock } from '../../../../cli/base/lock-file.ts'
import { sleep, type Terminal } from '../../../../cli/base/terminal.ts'
import { agentFiles } from '../../../../cli/results/agent/agent-files.ts'
import { sendSignal } from '../../../../node/scheduler/processes/process-table.ts'
import { program } from '../../../e2e/site.ts'
import { assert, eventually, type Context } from '../../../harness.ts'
import { living } from '../../../runner/leftovers.ts'
import { fixtureNode, type Answer, type Ran } from '../../fixture-node.ts'

type Env = Readonly<Record<string, string>>

export const withoutServer = { GRIDNODE_COMMAND_SERVER: 'off' }

/** Each command first evaluates $BEFORE. sbatch reaches three steps, at which it evaluates $STEP. */
const slurm = `#!/bin/bash
name=\${0##*/}
mapfile -d '' parent </proc/$PPID/cmdline
case "\${parent[0]##*/} \${parent[*]}" in node\\ *\\ --as\\ *) echo process ;; *) echo client ;; esac >>"$HOME/parents"
eval "$BEFORE"
[ $name = sbatch ] || { echo "$name $*"; exit; }
step=started; eval "$STEP"
echo "$*" >>"$HOME/queue"
step=accepted; eval "$STEP"
echo 'Submitted batch job 7'
step=printed; eval "$STEP"
`

export async function openServerRig(ctx: Context) {
  const base = ctx.tmp()
  const [home, own, real] = [join(base, 'home'), join(base, 'own'), join(base, 'real')]
  for (const directory of [home, real]) mkdirSync(directory)
  for (const name of ['sbatch', 'squeue', 'sinfo', 'scontrol'])
    writeFileSync(join(real, name), slurm, { mode: 0o755 })
  writeFileSync(join(home, 'job.sh'), '#!/bin/sh\n#SBATCH -t 5\ntrue\n')
  const policy = {
    site: 'a.example',
    scheduler: 'slurm',
    inPlace: true,
    homeAccess: 'none',
    account: 'gridjob',
    isOffered: true,
    noExport: [],
    exportedSoftware: [],
  }
  const responses = {
    'GET /v1/info': { site: 'a.example', federationName: 'fed', scheduler: 'slurm' },
    'GET /v1/offers': [],
    'GET /v1/peers': [],
    'GET /v1/batch': [],
    'POST /v1/preflight/share': policy,
    'POST /v1/preflight': { budget: '1', notes: [] },
    'POST /v1/native-jobs': { job: '0123456789ab', already: false },
  }
  const hooks = { onRequest: (): void => {} }
  const respond = (json: unknown) => (): Answer => (hooks.onRequest(), { json })
  const routes = Object.entries(responses).map(([route, json]) => [route, respond(json)] as const)
  const node = await fixtureNode(ctx, Object.fromEntries(routes))
  // The socket's path is limited to 107 bytes.
  const env = { HOME: home, PATH: `${own}:${real}:/usr/bin:/bin`, XDG_RUNTIME_DIR: base }

  // The commands take this process for the user's agent, and start none.
  const terminal = { env, sleep, nowEpochMs: Date.now } as unknown as Terminal
  const agent = agentFiles({ terminal, directory: node.directory })
  agent.create()
  ctx.after((await lock(agent.lock, terminal, 0, { isAdvisory: true }))!)

  const start = (line: string, more: Env = {}): { child: ChildProcess; ran: Promise<Ran> } => {
    const child = spawn('/bin/bash', ['-c', line], {
      cwd: home,
      env: { ...env, ...more },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    let [out, err] = ['', '']
    child.stdout.on('data', (bytes: Buffer) => (out += bytes.toString()))
    child.stderr.on('data', (bytes: Buffer) => (err += bytes.toString()))
    const ran = new Promise<Ran>((done) =>
      child.once('close', (code) => done({ code: code ?? -1, out, err })),
    )
    return { child, ran }
  }
  const run = (line: string, more?: Env): Promise<Ran> => start(line, more).ran
  const servers = (): number[] =>
    living().flatMap(({ pid }) => {
      const words = textOf(`/proc/${pid}/cmdline`)
      return words.includes('\0--serve\0') && words.includes(`\0${node.directory}\0`) ? pid : []
    })
  /** A server first finishes its command. */
  const stopServers = async (): Promise<void> => {
    const pids = servers()
    for (const pid of pids) sendSignal(pid, 'SIGTERM')
    await eventually(() => !living().some(({ pid }) => pids.includes(pid)))
  }
  ctx.after(stopServers)
  /** Returns the lines that were logged since the last call. */
  const take = (name: 'parents' | 'queue'): string[] => {
    const lines = textOf(join(home, name)).split('\n').slice(0, -1)
    writeFileSync(join(home, name), '')
    return lines
  }
  const directory = join(base, `gridnode-commands-${process.getuid!()}`)
  const sockets = (): string[] =>
    readdirSync(directory).flatMap((name) => (name.length > 1 ? join(directory, name) : []))
  const installed = await run(`"$PROGRAM" compat --dir ${node.directory} ${own}`, {
    PROGRAM: program,
  })
  assert.equal([installed.code, installed.err], [0, ''])
  return { home, own, node, hooks, directory, start, run, servers, stopServers, sockets, take }
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
