// Gives a message to the programs that the config names: one for lines of JSON, one for mails.
//
// Invariant: a program that has taken a message does not get it again because the other has not.

import { mailAddress } from '../../protocol/rules/jobs/constraints.ts'
import type { Config } from '../config/config.ts'
import { run } from '../scheduler/processes/exec.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import { composeMail, jsonLine, mailText, type Told } from './notification-text.ts'

export type Messages = readonly [Told, ...Told[]]

export interface Teller {
  /** Throws unless every program has taken it. `to`: mail addresses; none: no mail. */
  tell(id: string, to: readonly string[], all: Messages): Promise<void>
}

const outputBytesMax = 64 * 1024
const testMailMs = 20_000

export function openTeller(parts: {
  readonly site: string
  readonly signal: AbortSignal
  readonly programMs: number
  config(): Config['notify']
}): Teller {
  const { site, signal, programMs } = parts
  /** Which program has taken a message that the other has not. */
  const half = new Map<string, 'run' | 'mail'>()

  const give = (argv: readonly string[], input: string): Promise<void> =>
    runProgram(argv, { input, signal, timeoutMs: programMs })

  return {
    async tell(id, to, all) {
      const config = parts.config()
      const { run: program, mail } = config
      const wanted: ['run' | 'mail', () => Promise<void>][] = []
      if (program !== '') {
        wanted.push(['run', () => give([program], all.map((one) => jsonLine(site, one)).join(''))])
      }
      if (mail !== '' && to.length > 0) {
        const text = mailText(site, { from: senderOf(site, config), to }, all)
        wanted.push(['mail', () => give(mailCommand(config, to), text)])
      }
      const taken = half.get(id)
      half.delete(id)
      const ended = await Promise.all(
        wanted
          .filter(([by]) => by !== taken)
          .map(async ([by, start]) =>
            start().then(
              () => ({ by, why: undefined }),
              (why: unknown) => ({ by, why }),
            ),
          ),
      )
      const failed = ended.find(({ why }) => why !== undefined)
      if (!failed) return
      const other = taken ?? ended.find(({ why }) => why === undefined)?.by
      if (other) half.set(id, other)
      throw failed.why
    },
  }
}

/** @throws if mail is not configured, or if the mail program fails or hangs */
export async function sendTestMail(
  site: string,
  config: Config['notify'],
  to: string,
): Promise<void> {
  if (config.mail === '') throw new Error('notify.mail is not set, so this site sends no mail')
  if (!mailAddress.test(to) || to.startsWith('-')) {
    throw new Error(`expected a mail address, got ${JSON.stringify(to)}`)
  }
  const epochMs = clock.now()
  const input = composeMail(
    site,
    { from: senderOf(site, config), to: [to] },
    {
      subject: 'test mail',
      id: `test.${epochMs}`,
      epochMs,
      body: `The gridnode daemon of ${site} can send mail.\n`,
    },
  )
  await runProgram(mailCommand(config, [to]), { input, timeoutMs: testMailMs }).catch((cause) => {
    throw new Error(
      `the test mail was not sent: ${messageOf(cause)}. Under systemd, sendmail ` +
        'needs the drop-in setuid.conf',
      { cause },
    )
  })
}

function senderOf(site: string, { from, mailDomains }: Config['notify']): string {
  return from || `gridnode@${mailDomains[0] ?? site}`
}

function mailCommand({ mail }: Config['notify'], to: readonly string[]): string[] {
  return [mail, '-i', ...to]
}

async function runProgram(
  argv: readonly string[],
  options: { input: string; timeoutMs: number; signal?: AbortSignal },
): Promise<void> {
  const done = await run(argv, { ...options, env: environment(), cwd: '/', outputBytesMax })
  if (done.code === 0) return
  throw new Error(`${argv[0]} ended with ${done.code}: ${done.stderr.trim().slice(-300)}`)
}

function environment(): Record<string, string> {
  return Object.fromEntries(
    ['PATH', 'LANG', 'TZ'].flatMap((name) => {
      const value = process.env[name]
      return value === undefined ? [] : [[name, value]]
    }),
  )
}
