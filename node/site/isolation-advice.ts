// Explains to the administrator of a new site how its tasks are isolated from the daemon, and what
// root must set up for job accounts. Refuses failover without isolation.

import { userInfo } from 'node:os'
import { isAbsolute, relative, resolve } from 'node:path'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import { namedAccounts } from '../../protocol/rules/jobs/users/account-map.ts'
import { clusterSettingsOf, whyMisplaced } from '../config/cluster.ts'
import type { Config } from '../config/config.ts'
import { unisolatedUse, whyFailoverUnsafe } from '../config/isolation.ts'
import { outboundAdvice } from '../scheduler/isolation.ts'
import { setupFaults, type ClusterSettings } from '../scheduler/kubernetes/checks/setup-check.ts'
import { run } from '../scheduler/processes/exec.ts'
import { sudoersText, usesSudo } from '../scheduler/processes/switch-account.ts'
import { clock } from '../system/clock.ts'
import { Problem } from '../system/failure.ts'

interface IsolationAdvice {
  readonly notes: readonly string[]
  /** The content of /etc/sudoers.d/gridnode, if the site needs it. */
  readonly sudoers?: string
}

const probeMs = 30_000

export async function isolationAdvice(config: Config, directory: string): Promise<IsolationAdvice> {
  const { scheduler, accounts } = config
  if (scheduler.kind === 'none') {
    return { notes: ['This site runs no jobs; it only submits them to other sites.'] }
  }
  if (scheduler.kind === 'federation') {
    const path = resolve(directory, scheduler.driver.tokenPath)
    return { notes: [`This gateway site needs a token of the other federation in ${path}.`] }
  }
  if (accounts.ownSites?.length) {
    const sites = accounts.ownSites.join(', ')
    return { notes: [`This site runs the jobs of ${sites} under your account, and no others.`] }
  }
  if (scheduler.kind === 'embedded') return { notes: await sandboxNotes(config) }
  const cluster = clusterSettingsOf(config, directory)
  if (cluster) return { notes: await clusterNotes(config, directory, cluster) }
  if (accounts.map.length > 0) return accountAdvice(config, directory)
  return {
    notes: unisolatedNotes(
      config,
      'This site has no job accounts',
      "Set accounts.map (see 'Job accounts' in docs/admin/install.md, or init --job-accounts)",
    ),
  }
}

/** Checks a machine before it waits as a standby, so that it does not fail only at a takeover. */
export async function requireSafeFailover(config: Config): Promise<void> {
  const why = whyFailoverUnsafe(config, false)
  if (why !== undefined && !(await probeSandbox(config)).sandbox) throw new Problem('config', why)
}

async function probeSandbox({ scheduler }: Config): Promise<{
  readonly sandbox?: object | undefined
  readonly error?: string | undefined
  readonly outboundError?: string | undefined
}> {
  if (scheduler.kind !== 'embedded' || scheduler.sandbox === 'none') return {}
  const { openSandbox } = await import('../scheduler/processes/sandbox.ts')
  return openSandbox({
    kind: 'auto',
    hide: [],
    show: scheduler.sandboxShow,
    network: scheduler.sandboxNetwork,
    outbound: scheduler.sandboxNetwork,
  })
}

async function sandboxNotes(config: Config): Promise<string[]> {
  const { scheduler } = config
  if (scheduler.kind !== 'embedded') return []
  const { sandbox, error, outboundError } = await probeSandbox(config)
  const mapped =
    config.accounts.map.length > 0 && (!sandbox || usesSudo())
      ? [
          'With the embedded executor, job accounts require a root daemon and the sandbox. ' +
            'Otherwise the daemon does not start.',
        ]
      : []
  if (outboundError !== undefined)
    return [
      `Guests have no network (${outboundError}). To give them one, ${outboundAdvice}.`,
      ...mapped,
    ]
  if (sandbox || scheduler.sandbox === 'none') return mapped
  const cause =
    error === undefined
      ? 'bubblewrap is not installed'
      : `bubblewrap is installed but fails (${error})`
  return scheduler.sandbox === 'auto'
    ? [...unisolatedNotes(config, cause, 'Install or fix bubblewrap'), ...mapped]
    : [`${cause}. Until that is fixed, the daemon does not start.`]
}

/** Pods need no job accounts, but the cluster must be prepared. */
async function clusterNotes(
  config: Config,
  directory: string,
  cluster: ClusterSettings,
): Promise<string[]> {
  const faults = await setupFaults(cluster, new AbortController().signal)
  const problems = [
    ...faults.map(({ text, todo }) => `${text}; ${todo}`),
    whyMisplaced(config, directory),
    isInside(cluster.volumePath, directory) &&
      `pods cannot see ${cluster.volumePath}; set staging.jobs to the directory at which this ` +
        `machine mounts the volume of the claim ${cluster.volume}`,
    config.accounts.map.length > 0 && 'pods use no job accounts; remove accounts.map',
  ]
  return [
    ...problems.flatMap((problem) => (problem ? [`Not ready: ${problem}.`] : [])),
    "Tasks run in pods. After the start, 'gridnode health' runs a test pod.",
  ]
}

function unisolatedNotes(config: Config, cause: string, fix: string): string[] {
  const risk = `${cause}: tasks run without a sandbox and can read this site's keys.`
  const use = unisolatedUse(config)
  if (use === 'all') return [`${risk} accounts.shared accepts this risk.`]
  const refused = use === 'own' ? 'no guest jobs' : 'no jobs, because its socket is shared'
  return [
    `${risk} The site therefore accepts ${refused}. ${fix}, or accept the risk with ` +
      'accounts.shared = true.',
  ]
}

async function accountAdvice(config: Config, directory: string): Promise<IsolationAdvice> {
  const names = namedAccounts(config.accounts)
  const jobsPath = relative(directory, resolve(directory, config.staging.jobsDirectory))
  const notes =
    jobsPath.startsWith('..') || isAbsolute(jobsPath)
      ? []
      : [
          'Job accounts cannot enter the data directory. Set staging.jobs to a directory outside it ' +
            'that the compute nodes share.',
        ]
  if (names.length === 0) return { notes }
  const daemon = userInfo().username
  const sudoers = usesSudo() ? sudoersText(daemon, names) : undefined
  const commands = [
    // PBS starts a job only if its home directory exists.
    'mkdir -p -m 755 /var/empty',
    `for name in ${names.join(' ')}; do`,
    '  id "$name" || useradd --user-group --no-create-home --home-dir /var/empty "$name"',
    ...(sudoers === undefined ? [] : [`  usermod -aG "$(id -gn "$name")" '${daemon}'`]),
    'done',
    ...(sudoers === undefined
      ? []
      : [
          `cat >/etc/sudoers.d/gridnode <<'END'\n${sudoers}END`,
          'chmod 440 /etc/sudoers.d/gridnode',
        ]),
  ]
  const dropIn = sudoers === undefined ? 'accounts.conf' : 'setuid.conf'
  notes.push(
    'Tasks run under job accounts, which must also exist on the compute nodes. Under systemd, ' +
      `install the drop-in ${dropIn}.` +
      ((await areSetUp(names))
        ? ''
        : ` Before starting the daemon, run as root:\n${commands.join('\n')}`),
  )
  return { notes, ...(sudoers !== undefined && { sudoers }) }
}

/** Returns whether root has already prepared the accounts; false if that cannot be determined. */
async function areSetUp(names: readonly string[]): Promise<boolean> {
  const options = { timeoutMs: probeMs, signal: clock.deadline(probeMs), cwd: '/' }
  const outputOf = async (...argv: string[]): Promise<string | undefined> => {
    const result = await run(argv, options).catch(() => undefined)
    return result?.code === 0 ? result.stdout : undefined
  }
  for (const name of names) {
    const gid = await outputOf('id', '-g', '--', name)
    if (gid === undefined) return false
    if (!usesSudo()) continue
    // The group is checked first, because sudo reports a refusal to root.
    if (!process.getgroups?.().includes(Number(gid))) return false
    if ((await outputOf('sudo', '-n', '-E', '-u', name, '/bin/sh', '-c', ':')) === undefined)
      return false
  }
  return true
}
