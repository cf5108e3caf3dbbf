// Formats and parses the line with which `gridnode pipe` starts its output [LOGIN-3].

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'

/** Describes the HTTP server behind the pipe. */
export interface Greeting {
  readonly site: string
  /** The site's network key, in hexadecimal. */
  readonly key: string
  /** Whether the server is node.sock rather than the gateway. */
  readonly isSocket: boolean
  /** The value of the Host header. */
  readonly host: string
  /** The path of the API at a web server, or ''. */
  readonly prefix: string
}

interface PipeError {
  readonly code: string
  readonly message: string
}

export const greetingBytesMax = 64 * 1024
const marker = 'gridnode-pipe/1 '

export function formatGreeting(content: Greeting | { readonly error: PipeError }): string {
  const escape = (one: string): string => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`
  return `${marker}${JSON.stringify(content).replace(/[^ -~]/g, escape)}\n`
}

/** Returns undefined until `output` contains a complete greeting. */
export function readGreeting(output: string): Outcome<Greeting, PipeError> | undefined {
  const start = output.indexOf(marker)
  const end = start < 0 ? -1 : output.indexOf('\n', start)
  if (end < 0) return undefined
  try {
    const { site, key, isSocket, host, prefix, error } = JSON.parse(
      output.slice(start + marker.length, end),
    ) as Partial<Greeting> & { error?: PipeError }
    if (error) return refuse({ code: String(error.code), message: String(error.message) })
    const isWord = (text: unknown): text is string =>
      typeof text === 'string' && /^[!-~]*$/.test(text)
    if (isWord(site) && isWord(key) && isWord(host) && isWord(prefix)) {
      return ok({ site, key, isSocket: isSocket === true, host, prefix })
    }
  } catch {
    // Reported below.
  }
  return refuse({ code: 'malformed', message: "invalid response from 'gridnode pipe'" })
}
