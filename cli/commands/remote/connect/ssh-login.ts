// Logs in to a host of `gridnode sites connect`, with a prompt only if it needs one [CONNECT-5].
//
// Invariant: a host that has refused a login without a prompt gets no second one, unless nobody
// can press Enter, and it has accepted one before or accepts no passwords.

import { closeSync, existsSync, mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { failure } from '../../../base/failure.ts'
import { readRemoteSite } from '../../../base/remote/site-files.ts'
import {
  connectMs,
  forwardErrors,
  inAnyShell,
  isSharing,
  openSsh,
  sshErrorStatus,
  stopSharing,
} from '../../../base/remote/ssh.ts'
import { configDirectory, loginDirectories, siteFileIn } from '../../../base/site-selection.ts'
import type { Terminal } from '../../../base/terminal.ts'
import type { Prompts } from './prompts.ts'
import { loader, loaderMarker, openShell, type Shell } from './remote-shell.ts'

interface Caller {
  readonly terminal: Terminal
  readonly prompts: Prompts
  readonly signal: AbortSignal
}

interface Refusal {
  readonly status: number | null
  readonly errors: string
}

const options = {
  /** Uses the shared connection, and never the network. */
  shared: ['BatchMode=yes', 'ProxyCommand=false'],
  quiet: ['BatchMode=yes'],
  prompted: [],
}
/** The default of Debian's ssh. Red Hat sets the variable instead. */
const defaultAskpass = '/usr/bin/ssh-askpass'
const errorCharsMax = 4_096
// ssh has one status for all errors, so only its output shows how far it came.
const neverConnected = /^ssh: (connect to host|Could not resolve hostname)/m
const denied = /Permission denied|authentication failures/
const acceptsNoPassword = /Permission denied \((?!.*(password|keyboard-interactive))/
const unknownHostKey = /Host key verification failed/

/**
 * Returns a function that logs in. It throws `lost` if the host was not reached, `ssh` if the
 * attempt may be repeated slowly, and `login` if the user must decide, since centers count failures.
 */
export function openLogin(caller: Caller, host: string): () => Promise<Shell> {
  const { terminal, prompts } = caller
  let needsPrompt = false
  let hasWorked = false
  let hasValidKey = false
  return async () => {
    // A shared connection may have been opened with a password.
    const wasShared = isSharing({ destination: host }, terminal)
    const first = await attempt(caller, host, needsPrompt ? 'shared' : 'quiet')
    hasWorked ||= 'read' in first
    hasValidKey ||= 'read' in first && !wasShared
    if ('read' in first) return first
    const { status, errors } = first
    const wasAccepted = status !== null && status !== sshErrorStatus
    // An unattended command must outlast maintenance, and wait for a key that is loaded later.
    const mayRecover = canPrompt(terminal)
      ? hasValidKey
      : hasWorked || acceptsNoPassword.test(errors)
    if (!needsPrompt && (wasAccepted ? hasWorked : mayRecover && !prompts.canAsk))
      throw failure(neverConnected.test(errors) ? 'lost' : 'ssh', reasonOf(first))
    if (wasAccepted) throw failure('login', reasonOf(first))
    if (!needsPrompt && status !== null && !denied.test(errors)) {
      if (neverConnected.test(errors)) throw failure('lost', reasonOf(first))
      if ((hasWorked || !canPrompt(terminal)) && !unknownHostKey.test(errors))
        throw failure('ssh', reasonOf(first))
    }
    needsPrompt ||= !unknownHostKey.test(errors)
    if (!canPrompt(terminal))
      throw failure('login', `${reasonOf(first)}; ssh has no terminal for a prompt`)
    const second = await prompts.withTurn(`${host}: answer the prompt of ssh: `, () =>
      attempt(caller, host, 'prompted'),
    )
    if ('read' in second) return second
    if (!prompts.canAsk && acceptsNoPassword.test(second.errors))
      throw failure('ssh', reasonOf(second))
    throw failure(neverConnected.test(second.errors) ? 'lost' : 'login', reasonOf(second))
  }
}

/** Deletes this machine's login to a site that has been removed, and ends the shared connection. */
export function forgetHost(
  terminal: Terminal,
  { host, site }: { readonly host: string; readonly site: string | undefined },
): void {
  for (const directory of loginDirectories(terminal).filter((one) => basename(one) === site)) {
    if (readRemoteSite(siteFileIn(directory)).addresses.includes(`ssh://${host}`))
      rmSync(directory, { recursive: true })
  }
  stopSharing({ destination: host }, terminal)
}

async function attempt(
  { terminal, signal }: Caller,
  destination: string,
  mode: keyof typeof options,
): Promise<Shell | Refusal> {
  signal.throwIfAborted()
  const isPrompted = mode === 'prompted'
  const env = { ...terminal.env, ...(!isPrompted && withoutPrompts(terminal)) }
  const ssh = openSsh({ destination }, { ...terminal, env }, inAnyShell(loader), {
    options: ['LogLevel=INFO', ...options[mode]],
    isDetached: !isPrompted,
  })
  let errors = ''
  ssh.child.stderr?.on('data', (part) => (errors = (errors + String(part)).slice(-errorCharsMax)))
  if (isPrompted) forwardErrors(ssh.child, terminal)
  const shell = openShell(ssh)
  const onAbort = (): void => void shell.close(0)
  signal.addEventListener('abort', onAbort)
  try {
    await shell.read(loaderMarker, connectMs)
    if (!isPrompted) forwardErrors(ssh.child, terminal)
    return shell
  } catch {
    return { status: await shell.close(0), errors }
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}

/** BatchMode does not reach the ssh of a jump host, which would send empty passwords. */
function withoutPrompts(terminal: Terminal): Terminal['env'] {
  const path = join(configDirectory(terminal), 'no-prompt')
  if (!existsSync(path)) {
    mkdirSync(configDirectory(terminal), { recursive: true, mode: 0o700 })
    writeFileSync(path, '#!/bin/sh\nkill -KILL 0\n', { mode: 0o700 })
  }
  // Before OpenSSH 8.4, only DISPLAY enables the program.
  return {
    SSH_ASKPASS: path,
    SSH_ASKPASS_REQUIRE: 'force',
    DISPLAY: terminal.env['DISPLAY'] ?? ':',
  }
}

function canPrompt({ env }: Terminal): boolean {
  const hasAskpass = env['SSH_ASKPASS'] || existsSync(defaultAskpass)
  if (hasAskpass && (env['DISPLAY'] || env['SSH_ASKPASS_REQUIRE'] === 'force')) return true
  try {
    closeSync(openSync('/dev/tty', 'r'))
    return true
  } catch {
    return false
  }
}

function reasonOf({ status, errors }: Refusal): string {
  if (status === null) return 'the login was not completed'
  const last = errors.trim().split('\n').at(-1)!.replace(/\.$/, '')
  return last || `ssh exited with status ${status}`
}
