// Delivers a notification to the configured programs: a hook that reads JSON lines, and the mail
// program.
//
// Invariant: a program that accepted a notification does not receive it again when the other one
// fails.

import { mailAddress } from '../../protocol/rules/jobs/constraints.ts'
import type { Config } from '../config/config.ts'
import { run } from '../scheduler/processes/exec.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import { jsonLine, mailOf, type AnyNotice, type Mail } from './notification-text.ts'

export type Messages = readonly [AnyNotice, ...AnyNotice[]]

interface Deliverer {
  /** Throws unless every program accepts the notification. No mail is sent if `to` is empty. */
  deliver(id: string, to: readonly string[], all: Messages): Promise<void>
}

const outputBytesMax = 64 * 1024
const testMailMs = 20_000

export function openDeliverer(parts: {
  readonly site: string
  readonly signal: AbortSignal
  readonly programMs: number
  readonly consoleUrl?: string | undefined
  config(): Config['notify']
}): Deliverer {
  const { site, signal, programMs } = parts
  /** For each partially delivered notification, the program that has accepted it. */
  const partial = new Map<string, 'run' | 'mail'>()

  const runWithInput = (argv: readonly string[], input: string): Promise<void> =>
    runProgram(argv, { input, signal, timeoutMs: programMs })

  return {
    async deliver(id, to, all) {
      const config = parts.config()
      const { run: program, mail } = config
      const targets: ['run' | 'mail', () => Promise<void>][] = []
      if (program !== '') {
        targets.push([
          'run',
          () => runWithInput([program], all.map((one) => jsonLine(site, one)).join('')),
        ])
      }
      if (mail !== '' && to.length > 0) {
        const compose = () => composeMail(site, config, to, mailOf(all, parts.consoleUrl))
        targets.push(['mail', async () => runWithInput(mailCommand(config, to), await compose())])
      }
      const acceptedBy = partial.get(id)
      partial.delete(id)
      const ended = await Promise.all(
        targets
          .filter(([by]) => by !== acceptedBy)
          .map(async ([by, start]) =>
            start().then(
              () => ({ by, why: undefined }),
              (why: unknown) => ({ by, why }),
            ),
          ),
      )
      const failed = ended.find(({ why }) => why !== undefined)
      if (!failed) return
      const other = acceptedBy ?? ended.find(({ why }) => why === undefined)?.by
      if (other) partial.set(id, other)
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
  if (config.mail === '') throw new Error('cannot send mail: notify.mail is not set')
  if (!mailAddress.test(to) || to.startsWith('-')) {
    throw new Error(`expected a mail address, got ${JSON.stringify(to)}`)
  }
  const epochMs = clock.now()
  const input = await composeMail(site, config, [to], {
    subject: 'test mail',
    id: `test.${epochMs}`,
    epochMs,
    body: `The gridnode daemon of ${site} can send mail.\n`,
  })
  await runProgram(mailCommand(config, [to]), { input, timeoutMs: testMailMs }).catch((cause) => {
    throw new Error(
      `the test mail was not sent: ${messageOf(cause)}. Under systemd, sendmail ` +
        'needs the drop-in setuid.conf',
      { cause },
    )
  })
}

async function composeMail(
  site: string,
  { from, mailDomains }: Config['notify'],
  to: readonly string[],
  { subject, body, id, epochMs }: Mail,
): Promise<string> {
  const { default: MailComposer } = await import('nodemailer/lib/mail-composer')
  const composer = new MailComposer({
    from: from || `gridnode@${mailDomains[0] ?? site}`,
    to: [...to],
    subject: `[${site}] ${subject}`,
    text: body,
    messageId: `<${id}@${site}>`,
    date: new Date(epochMs),
    headers: { 'Auto-Submitted': 'auto-generated' },
    textEncoding: 'quoted-printable',
    newline: 'unix',
  })
  return (await composer.compile().build()).toString()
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
  throw new Error(`${argv[0]} exited with ${done.code}: ${done.stderr.trim().slice(-300)}`)
}

function environment(): Record<string, string> {
  return Object.fromEntries(
    ['PATH', 'LANG', 'TZ'].flatMap((name) => {
      const value = process.env[name]
      return value === undefined ? [] : [[name, value]]
    }),
  )
}
