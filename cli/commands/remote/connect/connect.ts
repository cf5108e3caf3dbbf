// `gridnode sites connect`: sets up and runs a user's personal sites through ssh, and connects them
// with each other [CONNECT-1]. It keeps no state, so it can move to any machine that reaches them.

import { setMaxListeners } from 'node:events'
import { parseSiteName } from '../../../../protocol/base/ids.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import type { Command, Context } from '../../../base/command.ts'
import { exitCodes, failure, hasCode, messageOf, usageFailure } from '../../../base/failure.ts'
import { printable } from '../../../base/output.ts'
import { outliveOutput } from '../../../base/terminal.ts'
import {
  describeHost,
  environmentWarnings,
  existingProgram,
  npmAdvice,
  provideProgram,
  runStep,
  startProgram,
} from './install.ts'
import { openPayload, type Payload } from './payload.ts'
import { openPrompts } from './prompts.ts'
import type { Shell } from './remote-shell.ts'
import { openPreflight, openRemoval, openRoster, type Preflight } from './roster.ts'
import { runSite, type SiteSession, type Target } from './site-session.ts'
import { forgetHost, openLogin } from './ssh-login.ts'
import { openSwitchboard } from './switchboard.ts'

export const connect: Command = {
  usage: ['[options] [NAME=]HOST...'],
  about:
    'Installs or upgrades gridnode on each ssh HOST, creates your personal site there, and starts ' +
    'it. The command carries the traffic between these sites, so the clusters need no open ports. ' +
    'A new site joins the others, and a daemon that is killed or disconnected is started again. ' +
    'The daemons stop with this command; tasks that their schedulers have accepted continue.',
  options: {
    set: { kind: 'list', value: '[HOST:]KEY=VALUE', help: 'set a config key at one or all sites' },
    remove: { kind: 'flag', help: 'delete the sites, their data and the installed program' },
    force: {
      kind: 'flag',
      help: 'install even without the recorder; with --remove: also if jobs are unfinished',
    },
  },
  examples: [
    ['gridnode sites connect alpha beta=ada@login1.beta.example', 'connect two clusters'],
    ['gridnode sites connect --remove alpha beta', 'remove everything from them'],
  ],
  notes: [
    'A new site is named after its HOST, unless you give a NAME. After a failed or unanswered ' +
      'login, a host waits until you press Enter, because centers lock accounts. Without a ' +
      'terminal, a host is tried again at growing intervals if it has worked without a prompt, or ' +
      'accepts no passwords.',
    '~/.ssh/config applies, except for the Control options, forwarded ports, and the options that ' +
      'select a command or a type of session. With --json, each change is one line ' +
      'with the keys host, state (up, waiting or down), message and sitesUp.',
    'Exit codes: 0 stopped by Ctrl-C or SIGTERM, 1 a host is not set up or was not removed. The ' +
      'command continues while any host can work.',
  ].join('\n\n'),
  run: runConnect,
}

interface Session
  extends Omit<SiteSession, keyof Target | 'report'>, Pick<Context, 'terminal' | 'json'> {
  readonly payload: Payload
  readonly preflight: Preflight
  /** Whether to install even without the recorder. */
  readonly isForced: boolean
  /** Records why a host is not set up, or that it is tried again. */
  readonly setFault: (host: string, why: string | undefined) => void
}

/** `ssh`: the host or its jump host may have refused a key, so these attempts are repeated slowly. */
const retrySeconds = { lost: { min: 1, max: 60 }, ssh: { min: 30, max: 900 } }
const steadyMs = 60_000
const stopMs = 30_000
const uninstallMs = 600_000

async function runConnect({ args, terminal, json }: Context): Promise<number> {
  outliveOutput()
  const targets = targetsOf(args)
  const hosts = targets.map(({ host }) => host)
  const removal = args.flag('remove') ? openRemoval(hosts, args.flag('force')) : undefined
  const stopping = new AbortController()
  const undoStop = terminal.onStop(() => stopping.abort())
  const { signal } = stopping
  setMaxListeners(0, signal)
  const faults = new Map<string, string>()
  const session: Session = {
    terminal,
    json,
    signal,
    removal,
    board: openSwitchboard(),
    roster: openRoster(hosts),
    prompts: openPrompts(terminal, signal),
    payload: openPayload(signal),
    preflight: openPreflight(hosts),
    isForced: args.flag('force') || removal !== undefined,
    setFault(host, why) {
      if (why === undefined) faults.delete(host)
      else faults.set(host, `${host}: ${printable(why)}`)
      if (faults.size === targets.length) stopping.abort()
    },
  }
  await Promise.all(targets.map((one) => (removal ? remove : keepConnected)(session, one)))
  undoStop()
  if (faults.size === 0) return exitCodes.done
  throw failure(removal ? 'not_removed' : 'not_set_up', [...faults.values()].join('\n'))
}

function targetsOf(args: Context['args']): Target[] {
  const targets = new Map<string, Target & { settings: string[] }>()
  for (const word of args.words) {
    const [, given, host = ''] = /^(?:([^=]*)=)?(.*)$/s.exec(word)!
    const parts = host
      .toLowerCase()
      .replace(/^.*@|^ssh:\/\//, '')
      .match(/[a-z0-9]+(\.[a-z0-9]+)*/g)
    const name = given ?? parts?.join('-').slice(0, 63).replace(/\W$/, '') ?? ''
    if (host === '' || parseSiteName(name) === undefined)
      throw usageFailure(`expected HOST or NAME=HOST with a name such as alpha, got '${word}'`)
    targets.set(host, { host, name, settings: [] })
  }
  if (targets.size === 0) throw usageFailure('expected the ssh hosts of your clusters')
  for (const text of args.list('set')) {
    const [, at, setting] = /^(?:([^=]+):)?([^=:]+=.*)$/s.exec(text) ?? []
    const selected = [...targets.values()].filter(({ host, name }) =>
      [undefined, host, name].includes(at),
    )
    if (setting === undefined || selected.length === 0)
      throw usageFailure(`--set: expected [HOST:]KEY=VALUE for one of the hosts, got '${text}'`)
    for (const { settings } of selected) settings.push(setting)
  }
  return [...targets.values()]
}

async function remove(session: Session, target: Target): Promise<void> {
  const { host } = target
  try {
    const site = await visit(session, target, { logIn: openLogin(session, host) })
    void session.removal?.agree(host, true)
    forgetHost(session.terminal, { host, site })
    report(session, host, 'down', 'removed')
  } catch (error) {
    void session.removal?.agree(host, false)
    session.setFault(host, messageOf(error))
  }
}

async function keepConnected(session: Session, target: Target): Promise<void> {
  const { terminal, prompts, signal, setFault } = session
  const { host } = target
  const logIn = openLogin(session, host)
  let seconds = 0
  let wasUp = false
  const onUp = (): void => void (wasUp = true)
  while (!signal.aborted) {
    const startedEpochMs = terminal.nowEpochMs()
    const error = await visit(session, target, { logIn, onUp }).catch((thrown: unknown) => thrown)
    if (signal.aborted) return
    const why = messageOf(error)
    const isLogin = hasCode(error, 'login')
    // A site that has worked may be in maintenance.
    if (hasCode(error, 'lost') || hasCode(error, 'ssh') || (wasUp && !isLogin)) {
      const kind = hasCode(error, 'ssh') ? 'ssh' : 'lost'
      const { min, max } = retrySeconds[kind]
      // A login that hangs also takes long, but must be repeated ever more slowly.
      const wasSteady = kind === 'lost' && terminal.nowEpochMs() - startedEpochMs > steadyMs
      seconds = wasSteady ? min : Math.min(max, Math.max(min, 2 * seconds))
      report(session, host, 'down', `${why}; trying again in ${formatDuration(seconds)}`)
      await terminal.sleep(seconds * 1000, signal).catch(() => undefined)
      continue
    }
    if (!isLogin) setFault(host, why)
    if (signal.aborted) return
    const remedy = prompts.canAsk ? 'press Enter' : 'restart this command'
    report(session, host, 'down', `${why}; ${remedy} to try again`)
    if (await prompts.waitForEnter()) setFault(host, undefined)
    else return signal.aborted ? undefined : setFault(host, why)
  }
}

/** Does everything in one ssh session. Resolves only after a removal, as `runSite` does. */
async function visit(
  session: Session,
  target: Target,
  { logIn, onUp }: { readonly logIn: () => Promise<Shell>; readonly onUp?: () => void },
): Promise<string | undefined> {
  const { payload, preflight, isForced, removal, roster, signal } = session
  const onReport: SiteSession['report'] = (state, message) => {
    if (state === 'up') onUp?.()
    report(session, target.host, state, message)
  }
  const note = (message: string): void => onReport('waiting', message)
  let shell: Shell | undefined
  let isEmpty = false
  const onAbort = (): void => void shell?.close(0)
  signal.addEventListener('abort', onAbort)
  preflight.begin(target.host)
  try {
    shell = await logIn()
    const facts = await describeHost(shell)
    isEmpty = !facts.has('hasSite')
    if (removal && facts.has('npm')) note(npmAdvice)
    if (removal && isEmpty && !facts.has('node')) {
      await runStep(shell, 'uninstall')
      return undefined
    }
    environmentWarnings(facts).forEach(note)
    const agree = (isReady: boolean) => preflight.agree(target.host, isReady)
    const program =
      (removal && existingProgram(facts)) ??
      (await provideProgram({ shell, facts, payload, note, isForced, agree }))
    preflight.end(target.host)
    await startProgram(shell, removal ? 'remove' : 'start', program)
    signal.throwIfAborted()
    signal.removeEventListener('abort', onAbort)
    const site = await runSite({ ...session, ...target, report: onReport }, shell.release()).catch(
      (error: unknown) => {
        // The site may have been created just before the connection ended.
        if (hasCode(error, 'lost')) isEmpty = false
        throw error
      },
    )
    if ((await shell.close(uninstallMs)) !== 0)
      throw failure('not_removed', 'the site is removed, but not the program; repeat the command')
    return site
  } finally {
    signal.removeEventListener('abort', onAbort)
    preflight.end(target.host)
    roster.leave(target.host, isEmpty)
    await shell?.close(stopMs)
  }
}

function report(
  { terminal, json, board, prompts }: Session,
  host: string,
  state: 'up' | 'waiting' | 'down',
  message: string,
): void {
  const time = new Date(terminal.nowEpochMs()).toTimeString().slice(0, 8)
  prompts.print(
    json
      ? JSON.stringify({ host, state, message, sitesUp: board.sitesUp() })
      : `${time} ${host}: ${message.split('\n').map(printable).join('\n  ')}`,
  )
}
