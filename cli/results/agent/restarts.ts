// Has the agent restarted after a logout, a process reaper or a reboot. The agent keeps an entry
// fresh in a directory that restart-agents.sh watches. That script runs as a service of the login
// node, or else as a systemd unit of a user who has lingering enabled.
//
// Invariant: an entry exists from before the agent starts until no job needs it. Root reads only
// its owner and its time; the contents are read with the owner's rights.

import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
} from 'node:fs'
import { hostname, userInfo } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { dayMs, minuteMs } from '../../../protocol/base/units.ts'
import { failure } from '../../base/failure.ts'
import { replaceThrough, uniqueSuffix } from '../../base/shared-files.ts'
import { stateDirectory } from '../../base/state-directory.ts'
import type { Terminal } from '../../base/terminal.ts'
import { agentFiles, type AgentPlace } from './agent-files.ts'

/** How an agent is started. */
export interface Launch {
  readonly directory: string
  readonly env: Terminal['env']
}

interface Restarter {
  /** Contains the entries. */
  readonly entries: string
  readonly isUserUnit: boolean
}

/** The script restarts an agent whose entry is 45 s old. */
export const renewEntryMs = 20_000
const serviceDirectory = '/var/lib/gridnode-agents'
const serviceSilenceMsMax = 2 * minuteMs
const [postponedMs, failingMsMax] = [10 * minuteMs, 30 * dayMs]
const healthySeconds = 3_600
const commandMsMax = 5_000
const launchName = 'launch.json'
/** What selects the user's identity, state and settings, and the route to a remote site. */
const storedVariables =
  /^(GRIDNODE_\w+|XDG_\w+_HOME|HOME|PATH|TMPDIR|TZ|LANG|LC_\w+|NODE_EXTRA_CA_CERTS|(HTTPS|NO)_PROXY)$/i
const launcher = fileURLToPath(new URL('../../gridnode', import.meta.url))

/** Creates or renews the agent's entry, if anything on this login node restarts agents. */
export async function requestRestarts(place: AgentPlace): Promise<void> {
  const { terminal, directory } = place
  const restarter = restarterOf(terminal)
  if (!restarter) return
  const { entries, isUserUnit } = restarter
  const isFirst = isUserUnit && mkdirSync(entries, { recursive: true, mode: 0o700 }) !== undefined
  // Another user could take a predictable name.
  const entry =
    ownEntries(entries, prefixOf(place))[0] ?? mkdtempSync(join(entries, prefixOf(place)))
  const path = join(entry, launchName)
  const env = Object.entries(terminal.env).filter(([name]) => storedVariables.test(name))
  const launch = JSON.stringify({ directory, env: Object.fromEntries(env) })
  if (!existsSync(path) || readFileSync(path, 'utf8') !== launch) {
    replaceThrough({ path, part: join(entry, uniqueSuffix()) }, launch)
  }
  // The file's time shows how long the agent has been failing.
  if (process.uptime() > healthySeconds) setTime(path, terminal.nowEpochMs())
  setTime(entry, terminal.nowEpochMs())
  if (!isFirst) return
  await startUserUnit(dirname(entries)).catch((error: unknown) => {
    rmSync(entries, { recursive: true, force: true })
    throw error
  })
}

export function cancelRestarts(place: AgentPlace): void {
  for (const entry of entriesOf(place)) rmSync(entry, { recursive: true, force: true })
}

/** For an agent that has failed. Its site may be gone for good. */
export function postponeRestarts(place: AgentPlace): void {
  const now = place.terminal.nowEpochMs()
  for (const entry of entriesOf(place)) {
    const storedEpochMs = statSync(join(entry, launchName), { throwIfNoEntry: false })?.mtimeMs ?? 0
    if (now - storedEpochMs > failingMsMax) rmSync(entry, { recursive: true, force: true })
    else setTime(entry, now + postponedMs)
  }
}

/** Returns the agents that this user has asked for, and renews their entries. */
export function takeLaunches(terminal: Terminal, entries: string): Launch[] {
  return ownEntries(entries, '').flatMap((entry) => {
    const path = join(entry, launchName)
    if (statSync(entry).mtimeMs > terminal.nowEpochMs() - renewEntryMs) return []
    if (!existsSync(path)) return (rmSync(entry, { recursive: true, force: true }), [])
    setTime(entry, terminal.nowEpochMs())
    return JSON.parse(readFileSync(path, 'utf8')) as Launch
  })
}

/** A process that submits many jobs does not start a program for each. */
let logind: { readonly epochMs: number; readonly output: string } | undefined

/** Returns whether logind kills this session's processes at logout, and nothing restarts the agent. */
export async function diesAtLogout(terminal: Terminal): Promise<boolean> {
  const groups = existsSync('/proc/self/cgroup') ? readFileSync('/proc/self/cgroup', 'utf8') : ''
  if (!/\/session-\w+\.scope$/m.test(groups) || restarterOf(terminal)) return false
  const manager = ['org.freedesktop.login1', '/org/freedesktop/login1']
  const names = ['KillUserProcesses', 'KillOnlyUsers', 'KillExcludeUsers']
  const query = ['busctl', 'get-property', ...manager, 'org.freedesktop.login1.Manager', ...names]
  // If logind cannot be queried, `health` reports an agent that it kills.
  if (!logind || Math.abs(terminal.nowEpochMs() - logind.epochMs) > minuteMs)
    logind = { epochMs: terminal.nowEpochMs(), output: await runSystemTool(query).catch(() => '') }
  return isKilledByLogind(logind.output, userInfo().username)
}

/** Applies the precedence of logind.conf(5) to the three properties, as busctl prints them. */
export function isKilledByLogind(properties: string, user: string): boolean {
  const [all, ...lists] = properties.split('\n')
  const [only = [], excluded = []] = lists.map((line): string[] => line.match(/"[^"]*"/g) ?? [])
  if (excluded.length > 0 ? excluded.includes(`"${user}"`) : user === 'root') return false
  return only.length > 0 ? only.includes(`"${user}"`) : all === 'b true'
}

function restarterOf(terminal: Terminal): Restarter | undefined {
  // A token in the environment is not written to a disk.
  if (terminal.env['GRIDNODE_TOKEN']) return undefined
  const [shared, own] = entryDirectories(terminal)
  const aliveEpochMs = statSync(join(shared, '../alive'), { throwIfNoEntry: false })?.mtimeMs ?? 0
  if (terminal.nowEpochMs() - aliveEpochMs < serviceSilenceMsMax) {
    return { entries: shared, isUserUnit: false }
  }
  if (!existsSync('/run/systemd/system') || !existsSync(`/run/user/${process.getuid!()}/systemd`))
    return undefined
  const { username, homedir } = userInfo()
  // A temporary state directory gets no unit in the real home.
  const isLasting = own.startsWith(`${homedir}/`)
  const lingers = existsSync(join('/var/lib/systemd/linger', username))
  return isLasting && lingers ? { entries: own, isUserUnit: true } : undefined
}

function entryDirectories(terminal: Terminal): readonly [shared: string, own: string] {
  return [
    join(terminal.env['GRIDNODE_AGENTS_DIR'] || serviceDirectory, 'users'),
    join(stateDirectory(terminal), 'restarts', hostname(), 'users'),
  ]
}

function entriesOf(place: AgentPlace): string[] {
  return entryDirectories(place.terminal).flatMap((one) => ownEntries(one, prefixOf(place)))
}

function prefixOf(place: AgentPlace): string {
  return `${sha256Hex(agentFiles(place).lock).slice(0, 16)}-`
}

/** Another user can move a directory here only if they can write to it. */
function ownEntries(entries: string, prefix: string): string[] {
  return (existsSync(entries) ? readdirSync(entries) : [])
    .filter((name) => name.startsWith(prefix))
    .map((name) => join(entries, name))
    .filter((entry) => {
      const status = lstatSync(entry, { throwIfNoEntry: false })
      return status?.isDirectory() && status.uid === process.getuid!() && !(status.mode & 0o077)
    })
}

function setTime(entry: string, epochMs: number): void {
  utimesSync(entry, new Date(epochMs), new Date(epochMs))
}

/** The script removes the unit after the last entry. Other login nodes may share the home. */
async function startUserUnit(directory: string): Promise<void> {
  const name = `gridnode-agent-${sha256Hex(directory).slice(0, 12)}.service`
  const units = join(userInfo().homedir, '.config/systemd/user')
  const [file, link] = [join(units, name), join(units, 'default.target.wants', name)]
  const script = join(launcher, '../../docs/deploy/systemd/restart-agents.sh')
  const words = ['/bin/sh', script, directory, file, link].map(
    (word) => `"${word.replace(/["\\]/g, '\\$&').replace(/[%$]/g, '$&$&')}"`,
  )
  const unit = `[Unit]
Description=Restarts the gridnode agent
ConditionHost=${hostname()}

[Service]
ExecStart=${words.join(' ')}
KillMode=process
Restart=always
RestartSec=20
SuccessExitStatus=3
RestartPreventExitStatus=3
`
  const systemctl = (...args: string[]) => runSystemTool(['systemctl', '--user', ...args])
  // The previous run may be about to remove these files.
  if (existsSync(file)) await systemctl('stop', name)
  const remove = (): void => [link, file].forEach((path) => rmSync(path, { force: true }))
  remove()
  mkdirSync(dirname(link), { recursive: true })
  replaceThrough({ path: file, part: `${file}.${uniqueSuffix()}` }, unit)
  symlinkSync(file, link)
  try {
    await systemctl('daemon-reload')
    await systemctl('restart', name)
  } catch (error) {
    remove()
    throw error
  }
}

async function runSystemTool(argv: readonly string[]): Promise<string> {
  const { run } = await import('../../../node/scheduler/processes/exec.ts')
  const env = { PATH: '/usr/bin:/bin', XDG_RUNTIME_DIR: `/run/user/${process.getuid!()}` }
  const { code, stdout, stderr } = await run(argv, { timeoutMs: commandMsMax, env })
  if (code !== 0) throw failure('not_run', `${argv.join(' ')} failed: ${stderr.trim()}`)
  return stdout
}
