// Gives a browser an address for a web console that has no public URL.

import { hostname } from 'node:os'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { openBridge } from '../base/bridge.ts'
import type { Context } from '../base/command.ts'
import { openBrowser } from '../base/open-browser.ts'
import { jsonText } from '../base/output.ts'
import { freshNonce } from '../base/user-key.ts'

interface Login {
  /** The fragment of the link, with the login code. */
  readonly hash: string
  readonly about: string
  /** Whether the link is for the caller, whose browser is then opened. */
  readonly isOwn: boolean
}

const [portMin, portMax] = [20_000, 32_000]

/** In an SSH session, prints a port forwarding command. Otherwise, serves until Ctrl-C. */
export async function reachConsole(
  context: Context,
  socket: string,
  { hash, about, isOwn }: Login,
): Promise<void> {
  const { env } = context.terminal
  const limit = isOwn
    ? ''
    : 'Only your account can reach this address. For remote access, publish the console\n' +
      'through a web server and set url in [console]; see docs/deploy/README.md.\n'
  if (!env['SSH_CONNECTION']) {
    const text = `${about} Press Ctrl-C to stop.\n${limit}`
    return serveHere(context, socket, { hash, about: text, opens: isOwn })
  }
  const port = portMin + (Number.parseInt(freshNonce().slice(-6), 16) % (portMax - portMin))
  const forward = `ssh -N -L ${port}:${shellWord(socket)} ${userAtHost(env)}`
  const link = `http://127.0.0.1:${port}/${hash}`
  await context.terminal.out.write(
    context.json
      ? jsonText({ forward, link })
      : `on your own machine:  ${forward}\nthen open:            ${link}\n${about}\n${limit}`,
  )
}

/** Forwards a loopback port to the socket until Ctrl-C. */
export async function serveHere(
  { terminal, json }: Context,
  socket: string,
  {
    hash,
    about,
    opens,
  }: {
    readonly hash: string
    readonly about: string
    readonly opens: boolean
  },
): Promise<void> {
  const stopped = Promise.withResolvers<void>()
  const undo = terminal.onStop(() => stopped.resolve())
  const bridge = await openBridge(socket)
  const link = `http://127.0.0.1:${bridge.port}/${hash}`
  const cleanUp = opens ? openBrowser(terminal, link) : undefined
  try {
    await terminal.out.write(json ? `${JSON.stringify({ link })}\n` : `${link}\n${about}`)
    await stopped.promise
  } finally {
    undo()
    cleanUp?.()
    await bridge.close()
  }
}

function userAtHost(env: Context['terminal']['env']): string {
  const user = env['USER'] || env['LOGNAME'] || ''
  return `${user === '' ? '' : `${user}@`}${hostname()}`
}
