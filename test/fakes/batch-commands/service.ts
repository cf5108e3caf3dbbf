// Serves the fake commands, a directory of programs with the scheduler's own names. Each is a small
// bash script that sends its arguments, directory, environment and standard input to a loopback
// port, and prints the response. If the server is down, it prints the same error as the real
// command.
//
// A call starts no additional process, because the tests make thousands of calls, and process
// creation dominates their cost.

import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type AddressInfo, type Socket } from 'node:net'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'

export interface Call {
  readonly program: string
  readonly words: readonly string[]
  readonly directory: string
  readonly environment: Readonly<Record<string, string>>
  readonly input: string
  readonly user: string
}

export interface Answer {
  readonly stdout?: string
  readonly stderr?: string
  readonly code?: number
}

export interface Dialect {
  readonly programs: readonly string[]
  /** The programs that read all of their standard input. */
  readonly readers: readonly string[]
  answer(call: Call): Answer
  /** The output and exit code of a program when the server does not respond. */
  down(program: string): Required<Answer>
}

export interface Service {
  readonly binDirectory: string
  /** The number of calls that the server received from each program. */
  asked(program: string): number
  /** Simulates an outage of the server. Jobs keep running. */
  stop(): Promise<void>
  start(): Promise<void>
  /** Stops the server permanently. */
  close(): void
  /**
   * Injected faults. `lost` performs the request, but prints the real program's error for a missing
   * response. A function may modify the response.
   */
  readonly faults: { lost: boolean; change: ((call: Call, answer: Answer) => Answer) | undefined }
}

/**
 * A request is a count followed by that many NUL-terminated fields. The response is a line with the
 * exit code and two sizes, followed by both streams. `-p` keeps the caller's variables from running
 * any code.
 */
function clientOf(port: number, program: string, dialect: Dialect): string {
  const down = dialect.down(program)
  return `#!/bin/bash -p
LC_ALL=C input= out= err=
mapfile -d '' variables </proc/self/environ
${dialect.readers.includes(program) ? "IFS= read -rd '' input" : ''}
cd -P .
fields=(${program} "$EUID" "$PWD" "$input" $# "$@" "\${variables[@]}")
if { exec 3<>/dev/tcp/127.0.0.1/${port} && printf '%s\\0' \${#fields[@]} "\${fields[@]}" >&3 &&
  read -r code outs errs <&3; } 2>/dev/null
then
  IFS= read -rN "$outs" out <&3
  IFS= read -rN "$errs" err <&3
else
  code=${down.code} err=${quotedWord(down.stderr)}
fi
printf %s "$err" >&2
printf %s "$out"
exit "$code"
`
}

export async function startService(root: string, dialect: Dialect): Promise<Service> {
  const counts = new Map<string, number>()
  const faults: Service['faults'] = { lost: false, change: undefined }
  const serve = (call: Call): string => {
    counts.set(call.program, (counts.get(call.program) ?? 0) + 1)
    let answer = dialect.answer(call)
    if (faults.change) answer = faults.change(call, answer)
    const { stdout = '', stderr = '', code = 0 } = faults.lost ? dialect.down(call.program) : answer
    return `${code} ${Buffer.byteLength(stdout)} ${Buffer.byteLength(stderr)}\n${stdout}${stderr}`
  }
  let isUp = true
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    let came = ''
    sockets.add(socket)
    // A program may be killed at any moment.
    socket.on('error', () => {}).on('close', () => sockets.delete(socket))
    socket.setEncoding('utf8').on('data', (text: string) => {
      const call = callIn((came += text))
      if (call) socket.end(isUp ? serve(call) : '')
    })
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const binDirectory = join(root, 'bin')
  mkdirSync(binDirectory, { recursive: true })
  for (const program of dialect.programs) {
    writeFileSync(join(binDirectory, program), clientOf(port, program, dialect), { mode: 0o755 })
  }
  return {
    binDirectory,
    faults,
    asked: (program) => counts.get(program) ?? 0,
    start: async () => void (isUp = true),
    stop: async () => void (isUp = false),
    close() {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}

/** Returns undefined until the request is complete. */
function callIn(text: string): Call | undefined {
  const [count, ...fields] = text.split('\0').slice(0, -1)
  if (count === undefined || fields.length < Number(count)) return undefined
  const [program = '', uid, directory = '', input = '', wordCount] = fields.splice(0, 5)
  const words = fields.splice(0, Number(wordCount))
  const environment = Object.fromEntries(
    fields.map((line) => {
      const at = line.indexOf('=')
      return [line.slice(0, at), line.slice(at + 1)]
    }),
  )
  return { program, words, directory, environment, input, user: nameOf(Number(uid)) }
}

function nameOf(uid: number): string {
  const own = userInfo()
  if (own.uid === uid) return own.username
  const line = readFileSync('/etc/passwd', 'utf8')
    .split('\n')
    .find((one) => one.split(':')[2] === String(uid))
  return line?.split(':')[0] ?? String(uid)
}
