// Makes the web console of the home site available after `--keep`. `gridnode open` serves the
// console only while it runs, so the demo runs it in the background until `--stop`.

import { readFileSync } from 'node:fs'
import type { Terminal } from '../base/terminal.ts'
import { home, type Demo } from './federation.ts'
import { pollUntil } from './waiting.ts'

/** The output of `gridnode open --json`. */
interface ConsoleLogin {
  readonly link: string
  /** In an ssh session, the command that forwards the console to the user's machine. */
  readonly forward?: string
}

const startupSeconds = 600
const openArgs = ['open', '--json', '--dir', home]

/** Serves the console without starting a browser, and returns a login link. */
export function serveConsole({ processes, signal }: Demo): Promise<ConsoleLogin> {
  const noDesktop = { DISPLAY: '', WAYLAND_DISPLAY: '' }
  const server = processes.startBackground('console', openArgs, noDesktop)
  return pollUntil({ what: 'the web console', seconds: startupSeconds, signal }, () => {
    const exit = server.exitStatus()
    const output = readFileSync(server.logPath, 'utf8')
    try {
      // The log also receives stderr, which may contain warnings.
      return JSON.parse(/^\{[^]*\}$/m.exec(output)?.[0] ?? '') as ConsoleLogin
    } catch {
      // The output is incomplete until the console is listening.
      if (exit !== undefined) throw new Error(`gridnode open failed (${exit}): ${output.trim()}`)
      return undefined
    }
  })
}

/** Offers to start a browser, if the demo runs interactively on a local desktop. */
export async function offerBrowser(demo: Demo, { keyboard, out, env }: Terminal): Promise<void> {
  const hasDesktop = (env['DISPLAY'] || env['WAYLAND_DISPLAY']) && !env['SSH_CONNECTION']
  if (!hasDesktop || !out.tty || !keyboard?.tty) return
  await out.write('\nOpen the web console in your browser now? [Y/n] ')
  const reply = Promise.withResolvers<string | undefined>()
  const decline = (): void => reply.resolve(undefined)
  const stopReading = keyboard.onBytes(
    (bytes) => reply.resolve(Buffer.from(bytes).toString().trim()),
    decline,
  )
  demo.signal.addEventListener('abort', decline)
  if (demo.signal.aborted) decline()
  const text = await reply.promise
  stopReading()
  demo.signal.removeEventListener('abort', decline)
  if (text === undefined) await out.write('\n')
  // A link is valid only once. The browser gets its own, so that the printed link still works.
  else if (/^(y|yes|)$/i.test(text)) demo.processes.startBackground('browser', openArgs, {})
}
