// Tests notifications to users and programs, with test programs that write files. No notification
// is lost, a delivered one is not repeated, and the owner of many jobs gets few messages.

import {
  chmodSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { openUsageFiles } from '../../../node/ledger/usage-files.ts'
import { endOf, withLines } from '../../../node/notify/last-lines.ts'
import { jsonLine, mailOf, noticeId } from '../../../node/notify/notification-text.ts'
import { openNotices, type Notices, type NoticesParts } from '../../../node/notify/notifier.ts'
import { createLogger } from '../../../node/system/logger.ts'
import type { Finding, HealthResponse } from '../../../protocol/api/health.ts'
import type { JobId, Sid, SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { Event } from '../../../protocol/machine/model/events.ts'
import type { JobNotice, Notice } from '../../../protocol/machine/model/notice-records.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { decodedMail } from './decoded-mail.ts'

const t = suite('notifications')
const site = 'a.example' as SiteName

interface Told {
  readonly notices: Notices
  readonly kept: Map<string, Notice>
  /** The complete inputs of a program, in the order received. */
  got(program: 'run' | 'mail'): string[]
  /** A program rejects its input while it is down. */
  setDown(program: 'run' | 'mail', isDown: boolean): void
}

/** The programs store each accepted input in its own file. */
function telling(
  ctx: Context,
  notices: readonly Notice[],
  { people = [], ...more }: Partial<NoticesParts> & { readonly people?: string[] } = {},
): Told {
  const directory = ctx.tmp()
  const program = (name: string): string => {
    const path = join(directory, name)
    writeFileSync(
      path,
      `#!/bin/sh
cd ${directory} && [ ! -e ${name}.down ] || exit 75
{ echo "$@"; cat; } >part.$$ && mv part.$$ ${name}.$$
`,
    )
    chmodSync(path, 0o755)
    return path
  }
  const [run, mail] = [program('run'), program('mail')]
  const kept = new Map(notices.map((notice) => [keyOf(notice), notice]))
  const push = (event: Event | Omit<Event, 'at'>): void => {
    if (event.kind !== 'noticeDelivered') throw new Error(`${event.kind} was not expected`)
    const { key } = event as Extract<Event, { kind: 'noticeDelivered' }>
    // Like the loop, deletes the record asynchronously and then signals the change.
    queueMicrotask(() => {
      kept.delete(key)
      told.wake()
    })
  }
  const told = openNotices({
    advice: () => '',
    site,
    files: openUsageFiles(directory),
    loop: { tables: new Map([['notices', kept]]) as Tables, push: push as never },
    logger: createLogger({
      sink: { write: () => undefined },
      level: 'error',
      readable: true,
      linesPerSecondMax: 1,
    }),
    config: () => ({
      run,
      mail,
      mailDomains: ['uni.example'],
      site: people,
      from: '',
      backupAgeSecondsMax: 'off',
    }),
    health: () => Promise.reject(new Error('nobody has asked')),
    lastLines: async () => 'no space left\non the device',
    ...more,
    bounds: { pausesMs: [10], ...more.bounds },
  })
  ctx.after(() => told.stop())
  return {
    notices: told,
    kept,
    got: (name) =>
      readdirSync(directory)
        .filter((one) => one.match(`^${name}\\.[0-9]+$`))
        .toSorted((a, b) => writtenMs(join(directory, a)) - writtenMs(join(directory, b)))
        .map((one) => readFileSync(join(directory, one), 'utf8')),
    setDown(name, isDown) {
      if (isDown) writeFileSync(join(directory, `${name}.down`), '')
      else rmSync(join(directory, `${name}.down`))
    },
  }
}

function writtenMs(path: string): number {
  return statSync(path).mtimeMs
}

function keyOf(notice: Notice): string {
  return notice.kind === 'usage' ? `usage/${notice.usage}` : `${notice.kind}/${notice.job}`
}

function ended(job: string, change: object = {}): Notice {
  return {
    kind: 'end',
    epochMs: Date.now(),
    job: job as JobId,
    name: 'sweep',
    user: 'ada',
    to: '',
    state: 'done',
    total: 3,
    done: 3,
    failed: 0,
    cancelled: 0,
    spent: microcredits(5n),
    budget: microcredits(10n),
    detail: 'all 3 tasks are done',
    ...change,
  } as Notice
}

t('the mail about a finished job includes the advice on its request', async (ctx) => {
  const advice = (): string => 'used 2% of 4 cores; next time: --cores 1'
  const { got } = telling(ctx, [ended('3f2a', { to: 'ada@uni.example' })], { advice })
  await eventually(() => got('mail').length === 1 && got('run').length === 1)
  assert.match(got('mail')[0]!, '\nUsed 2% of 4 cores; next time: --cores 1\n')
})

t("a failure notification includes the last lines of the task's output", async (ctx) => {
  const failure = { task: 0, reason: 'exit_code', exitCode: 127, detail: 'exit code 127' } as const
  const { got, notices } = telling(ctx, [
    ended('3f2a', { kind: 'fail', to: 'ada@uni.example', failure }),
  ])
  notices.wake()
  await eventually(() => got('mail').length === 1 && got('run').length === 1)
  const { lines } = JSON.parse(got('run')[0]!) as { lines: string }
  assert.equal(lines, 'no space left\non the device')
  assert.match(got('mail')[0]!, 'Last lines of output:\n  no space left\n  on the device\n')
  assert.match(got('mail')[0]!, '\nSubmitted by ada.\n')
  assert.match(got('mail')[0]!, 'Task 0 failed: exit code 127 (command not found).\nHint: ')
  const many = Array.from({ length: 30 }, (_, at) => `line ${at}`).join('\n')
  assert.equal(endOf(`${many}\n\n`).split('\n').length, 20)
})

t(
  'a notification of many failures quotes output only for the first ones, read one at a time',
  async () => {
    let [reading, most] = [0, 0]
    const all = Array.from({ length: 30 }, (_, at) => ended(`${at}`, { kind: 'fail' }) as JobNotice)
    const told = await withLines(all, async (job) => {
      most = Math.max(most, ++reading)
      await Promise.resolve()
      reading--
      if (job === '1') throw new Error('its output is gone')
      return 'no space left'
    })
    assert.equal([told.length, most], [30, 1])
    assert.equal(told.filter(({ lines = '' }) => lines !== '').length, 19)
  },
)

t(
  'a notification is retried until the mailer and the hook program have each accepted it once',
  async (ctx) => {
    const name = 'Größe\nBcc: eve@evil.example'
    const { kept, got, setDown, notices } = telling(ctx, [])
    setDown('mail', true)
    kept.set('end/3f2a', ended('3f2a', { name, to: 'Ada.L@uni.example' }))
    notices.wake()
    await eventually(() => got('run').length === 1, { what: 'the one program has it' })
    assert.equal(kept.size, 1)
    setDown('mail', false)
    await eventually(() => kept.size === 0, { what: 'the other has it, too' })
    assert.equal([got('run').length, got('mail').length], [1, 1])
    const line = JSON.parse(got('run')[0]!) as Record<string, unknown>
    assert.equal(
      [line['kind'], line['site'], line['name'], line['tasks']],
      ['end', site, name, { total: 3, done: 3, failed: 0, cancelled: 0 }],
    )
    const [mail = ''] = got('mail')
    const [head = '', ...body] = decodedMail(mail).split('\n\n')
    assert.match(head, /^-i Ada\.L@uni\.example\n/)
    assert.match(head, /^From: gridnode@uni\.example$/m)
    assert.match(head, /^Auto-Submitted: auto-generated$/m)
    assert.match(head, /^Message-ID: <end\.3f2a\w*\.\d+@a\.example>$/m)
    assert.ok(!mail.includes('\r'), 'sendmail expects local line ends')
    assert.match(head, /\nTo: Ada\.L@uni\.example\nSubject: =\?UTF-8\?Q\?/)
    assert.ok(!/^Bcc/m.test(head), 'a job name cannot inject a header line')
    assert.match(body.join('\n\n'), /The job has ended: done\. 3 of 3 tasks are done/)
  },
)

t(
  "a notification of a nearly spent allocation reports the allocation separately from the job's budget",
  () => {
    const told = ended('3f2a', {
      kind: 'budget',
      allowance: {
        name: 'physics',
        spent: microcredits(90_000_000n),
        gets: microcredits(100_000_000n),
        until: '2026-12',
      },
    }) as JobNotice
    const line = JSON.parse(jsonLine(site, told)) as Record<string, unknown>
    assert.equal(
      [line['kind'], line['budget'], line['allowance']],
      [
        'budget',
        '10',
        {
          name: 'physics',
          spent: '90000000',
          gets: '100000000',
          until: '2026-12',
        },
      ],
    )
    assert.ok(noticeId(told) !== noticeId({ ...told, allowance: undefined } as never))
    const { subject, body: mail } = mailOf([told])
    assert.equal(subject, 'the allocation of physics is nearly exhausted')
    assert.match(mail, '; <0.01 cr of ')
    assert.match(
      mail,
      '\nphysics has spent 90.00 cr of an allocation of 100.00 cr for the period ending 2026-12',
    )
  },
)

t('a mail links to the job in the web console, if the site has a URL for it', () => {
  const notice = ended('3f2a') as JobNotice
  const url = 'https://grid.uni.example/console/'
  assert.match(mailOf([notice], url).body, `\n  ${url}#/jobs/${notice.job}\n`)
  assert.ok(!mailOf([notice]).body.includes('#/jobs'))
})

t('[ADOPT-7] a notification states how much work was lost, and why', () => {
  const lostWork = {
    tasks: 2,
    coreSeconds: 7_200,
    site: 'b.example',
    reason: 'replaced',
    epochMs: 1,
  } as const
  const notice: JobNotice = { ...(ended('3f2a') as JobNotice), kind: 'lost', lostWork }
  const { subject, body: mail } = mailOf([notice])
  assert.match(subject, ': work was lost')
  assert.match(
    mail,
    /^Lost: 2 runs with at least 2h of core time, while b.example .* placed again/m,
  )
  assert.equal((JSON.parse(jsonLine(site, notice)) as JobNotice).lostWork, lostWork)
})

t('no line of a mail exceeds 998 bytes, and no character is lost', async (ctx) => {
  const to = Array.from({ length: 100 }, (_, at) => `user${at}@uni.example`).join(',')
  const { got } = telling(ctx, [ended('3f2a', { to, detail: '€'.repeat(1_001) })])
  await eventually(() => got('mail').length === 1)
  // The first line has the arguments of the mail program.
  const mail = got('mail')[0]!.replace(/^.*\n/, '')
  assert.equal(
    mail.split('\n').filter((line) => Buffer.byteLength(line) > 998),
    [],
  )
  assert.equal(
    [decodedMail(mail).match(/€/g)?.length, mail.match(/user\d+@/g)?.length],
    [1_001, 100],
  )
})

t("notifications above an owner's hourly limit are combined into one message", async (ctx) => {
  const many = Array.from({ length: 12 }, (_, at) => ended(`000${at.toString(16)}`))
  const sent = async (hourMs: number): Promise<string[]> => {
    const { got, kept } = telling(ctx, many, { bounds: { anHour: 2, hourMs } })
    await eventually(() => kept.size === 0)
    return got('mail')
  }
  let hourMs = 1_000
  let mails = await sent(hourMs)
  // On a busy machine, such a short hour may pass before more than two messages are sent.
  while (mails.length === many.length && hourMs < 200_000) mails = await sent((hourMs *= 5))
  assert.ok(mails.length < many.length, 'fewer messages than jobs')
  assert.match(mails.join(''), /^Subject: \[a\.example\] [0-9]+ job notifications$/m)
  const jobs =
    mails
      .map(decodedMail)
      .join('')
      .match(/^Job \w+/gm) ?? []
  assert.equal(jobs.toSorted(), many.map((one) => `Job ${'job' in one && one.job}`).toSorted())
})

t("mail is sent only to the site's domains", async (ctx) => {
  const { got, kept } = telling(ctx, [ended('0001', { to: 'x@elsewhere.example' }), ended('0002')])
  await eventually(() => kept.size === 0)
  assert.equal(
    got('mail').map((mail) => mail.split('\n')[0]),
    ['-i ada@uni.example'],
  )
  assert.equal(got('run').length, 2)
})

t('a notification that cannot be delivered for a day is dropped', async (ctx) => {
  const { kept, setDown, notices } = telling(ctx, [])
  setDown('run', true)
  kept.set('end/0001', ended('0001', { epochMs: Date.now() - 86_400_000 }))
  notices.wake()
  await eventually(() => kept.size === 0)
})

t(
  'a health problem triggers one notification after it has persisted, and another when it clears',
  async (ctx) => {
    const finding: Finding = {
      check: 'spool',
      severity: 'warning',
      count: 1,
      text: 'it is full',
      todo: 'free some space',
    }
    const answer: HealthResponse = {
      site,
      state: 'warning',
      peersUp: 0,
      peersKnown: 0,
      findings: [finding],
      holding: [],
    }
    let findings = [finding]
    const { got } = telling(ctx, [], {
      people: ['ops@uni.example', 'boss@uni.example'],
      health: () => Promise.resolve({ ...answer, findings }),
      bounds: { healthEveryMs: 5, healthAfterMs: 20 },
    })
    await eventually(() => got('mail').length === 1)
    assert.match(got('mail')[0]!, /^-i ops@uni\.example boss@uni\.example\n/)
    findings = []
    await eventually(() => got('run').length === 2)
    const states = got('run').map((text) => (JSON.parse(text) as { state: string }).state)
    assert.equal(states, ['begun', 'over'])
  },
)

t('a member that waits is mailed at once, with the command that approves it', async (ctx) => {
  const todo = 'gridnode sites federation approve c.example'
  const findings: Finding[] = [
    { check: 'unapproved_members', severity: 'warning', count: 1, text: '', todo, sinceEpochMs: 1 },
  ]
  const { got } = telling(ctx, [], {
    people: ['ops@uni.example'],
    health: async () => ({
      site,
      state: 'warning',
      peersUp: 0,
      peersKnown: 0,
      holding: [],
      findings,
    }),
    bounds: { healthEveryMs: 5, healthAfterMs: 3_600_000 },
  })
  await eventually(() => got('mail').length === 1)
  assert.match(got('mail')[0]!, todo)
})

const usage: Notice = {
  kind: 'usage',
  epochMs: 1_000,
  usage: 'ab'.repeat(32) as Sid,
  hold: 'cd'.repeat(32) as Sid,
  home: 'b.example' as SiteName,
  job: 'ef',
  cores: 2,
  heldEpochMs: 0,
  used: { tasks: 1, core_s: 4, gib_s: 1 },
  amount: microcredits(7n),
}

t(
  'a usage record file is published only once, even if the daemon is killed while writing it',
  async (ctx) => {
    const directory = ctx.tmp()
    const file = join(directory, 'usage', `${usage.usage}.xml`)
    const files = openUsageFiles(directory)
    assert.equal(await files.write(site, [usage]), [usage])
    await files.publish(() => true)
    assert.ok(!existsSync(file), 'not published while the database could cause it to be rewritten')
    // The daemon was killed here, and writes the record again.
    const next = openUsageFiles(directory)
    await next.write(site, [usage])
    await next.publish(() => false)
    assert.match(readFileSync(file, 'utf8'), `a.example/usage/${usage.usage}`)
    rmSync(file)
    await openUsageFiles(directory).publish(() => false)
    assert.equal(readdirSync(join(directory, 'usage')), [])
  },
)
