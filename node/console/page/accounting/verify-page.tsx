// Checks ledgers in the browser: those of the federation as their nodes serve them, or exports that
// somebody drops in. Says by which page that was done, because the page comes from a node, too.

import { useEffect, useRef, useState } from 'preact/hooks'
import { verifyLive } from '../../../../protocol/accounting/verify/live.ts'
import type { LogFiles } from '../../../../protocol/accounting/verify/log-files.ts'
import {
  findingText,
  firstCauses,
  reportJson,
  type FirstCause,
} from '../../../../protocol/accounting/verify/report.ts'
import type {
  LogReport,
  Progress,
  VerifyReport,
} from '../../../../protocol/accounting/verify/verify.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import type { LedgerSummary } from '../../../http/api/ledger.ts'
import { Command, Table, type Column } from '../shared/components.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { linkTo } from '../shared/route.ts'
import { saveText } from '../shared/save.ts'
import { ask, doorNow } from '../shared/session.ts'
import { openChecker, type Checker } from './checker.ts'
import { Debts } from './debts.tsx'
import { EvidenceWarning } from './evidence-warning.tsx'
import type { Judged } from './ledger-check.ts'
import { filesDropped, isThere, ledgersIn, siteFiles } from './ledger-files.ts'
import { verdictOf } from './verdict.ts'

/** The one that runs, or what has come of the last one. */
type Check =
  | { readonly kind: 'runs'; readonly sinceMs: number; readonly at?: Progress }
  | { readonly kind: 'done'; readonly seconds: number; readonly report: VerifyReport }
  | { readonly kind: 'failed'; readonly problem: string }

type Found = Awaited<ReturnType<typeof filesDropped>>

export function Verify(): Shown {
  const [judged, setJudged] = useState<Judged>()
  const [check, setCheck] = useState<Check>()
  const [members, setMembers] = useState<readonly string[]>([])
  const checker = useRef<Checker>(undefined)
  const checkerNow = (): Checker => {
    if (!checker.current) {
      checker.current = openChecker()
      checker.current.judged.then(setJudged, () => {})
    }
    return checker.current
  }
  const stop = (): void => {
    checker.current?.stop()
    checker.current = undefined
  }
  useEffect(() => {
    checkerNow()
    return stop
  }, [])

  const run = (
    work: (verify: (inputs: readonly LogFiles[]) => Promise<VerifyReport>) => Promise<VerifyReport>,
  ): void => {
    if (check?.kind === 'runs') stop()
    const own = checkerNow()
    const show = (now: Check): void => {
      if (checker.current === own) setCheck(now)
    }
    const sinceMs = performance.now()
    show({ kind: 'runs', sinceMs })
    work((inputs) => own.check(inputs, (at) => show({ kind: 'runs', sinceMs, at }))).then(
      (report) =>
        show({
          kind: 'done',
          report,
          seconds: (performance.now() - sinceMs) / 1_000,
        }),
      (error: unknown) => {
        show({ kind: 'failed', problem: error instanceof Error ? error.message : String(error) })
      },
    )
  }
  const checkSites = (): void =>
    run(async (verify) => {
      const { site, pairs } = await ask<LedgerSummary>('v1/ledger')
      setMembers(pairs.map((pair) => pair.site))
      const there = await Promise.all(
        pairs.map(async ({ site: other }) => ((await isThere(other)) ? [other] : [])),
      )
      return verifyLive([site, ...there.flat()], (sites) => verify(sites.map(siteFiles)))
    })
  const checkFiles = (files: Found | Promise<Found>): void => {
    setMembers([])
    run(async (verify) => verify(await ledgersIn(await files)))
  }
  const chosen = (event: Event): void => {
    const { files } = event.target as HTMLInputElement
    checkFiles(
      [...(files ?? [])].map((file) => ({ path: file.webkitRelativePath || file.name, file })),
    )
  }
  const dropped = (event: DragEvent): void => {
    event.preventDefault()
    if (event.dataTransfer) checkFiles(filesDropped(event.dataTransfer.items))
  }
  const { site, isOffline } = doorNow()!
  return (
    <div onDragOver={(event: Event) => event.preventDefault()} onDrop={dropped}>
      <h1>Verify</h1>
      <p class="answer" role="status">
        {answerOf(check, members)}
      </p>
      <div class="bar">
        {!isOffline && (
          <button type="button" class="plain" onClick={checkSites}>
            Check the ledgers of the federation
          </button>
        )}
        <label class="choose">
          {isOffline ? 'Choose' : 'or choose'} the folder of an export, or drop it here:{' '}
          <input type="file" multiple webkitdirectory onChange={chosen} />
        </label>
      </div>
      {check?.kind === 'runs' && (
        <Running
          check={check}
          stop={() => {
            stop()
            setCheck(undefined)
            checkerNow()
          }}
        />
      )}
      {!isOffline && (
        <EvidenceWarning hold={check?.kind === 'done' && check.report.verdict === 'holds'} />
      )}
      {check?.kind === 'done' && <Result report={check.report} />}
      <h2>How far to trust this page</h2>
      <p>
        It checks what <code>gridnode verify</code> checks, by the same code.
        {judged && judgedText(judged)}
      </p>
      {isOffline ? (
        <>
          <p>
            This page came from your own copy of the program. No node has a part in it, and the
            ledgers do not leave this machine.
          </p>
          <Command words="gridnode verify DIR..." />
        </>
      ) : (
        <>
          <p>
            But this page came from {site}, and a node that lies could send a page that lies. To
            depend on no node, get exports from the sites (<code>gridnode ledger export</code>) and
            check them with your own copy of the program, in a page or without one:
          </p>
          <p>
            <Command words="gridnode open --offline" />
          </p>
          <p>
            <Command words="gridnode verify DIR..." />
          </p>
          <div class="foot">
            <a href={linkTo('ledger')}>the ledger</a>
          </div>
        </>
      )}
    </div>
  )
}

function judgedText({ right, of }: Judged): string {
  const then = right === of ? '' : ', so it says nothing about ledgers'
  return ` This browser has judged ${right} of ${of} known signatures rightly${then}.`
}

function answerOf(check: Check | undefined, members: readonly string[]): Shown | string {
  switch (check?.kind) {
    case undefined:
      return (
        'Nothing is checked yet. This browser can check every signature, number, sum and ' +
        'hash of the ledgers.'
      )
    case 'runs':
      return 'Checking the ledgers.'
    case 'failed':
      return `The check has ended early: ${plain(check.problem)}`
    case 'done': {
      const { kind, headline, detail } = verdictOf(check.report, members)
      return (
        <>
          <strong class={`verdict ${kind}`}>{headline}</strong> {detail} Checked in{' '}
          {check.seconds.toFixed(1)} s in this browser.
        </>
      )
    }
  }
}

/** What changes all the time is not read out. */
function Running({
  check: { at, sinceMs },
  stop,
}: {
  check: Extract<Check, { kind: 'runs' }>
  stop: () => void
}): Shown {
  const seconds = (performance.now() - sinceMs) / 1_000
  const left = at && at.entries > 0 ? Math.ceil((seconds * (at.of - at.entries)) / at.entries) : 0
  return (
    <p class="checking">
      <progress max={at?.of ?? 1} value={at?.entries ?? 0} aria-label="checked" />
      <button type="button" class="plain" onClick={stop}>
        Stop
      </button>
      <span class="note">
        {at
          ? `${grouped(at.entries)} of ${grouped(at.of)} entries${
              left > 0 ? `, ${formatDuration(left)} left` : ''
            }, ${plain(at.path)}`
          : 'reading'}
      </span>
    </p>
  )
}

function Result({ report }: { report: VerifyReport }): Shown {
  const causes = firstCauses(report)
  const notes = [
    ...report.unusable.map(({ path, detail }) => `${path} is no ledger: ${detail}`),
    ...report.notes,
  ]
  return (
    <>
      {causes.length > 0 && (
        <ul class="findings">
          {causes.map(({ finding, following }: FirstCause) => (
            <li class="critical">
              <p>
                {plain(findingText(finding))}
                {following > 0 && (
                  <>
                    {' '}
                    <span class="note">{plural(following, 'more fault')} from it</span>
                  </>
                )}
              </p>
            </li>
          ))}
        </ul>
      )}
      {report.logs.length > 0 && (
        <Table
          label="ledgers"
          columns={columns}
          rows={report.logs}
          keyOf={({ path }: LogReport) => path}
        />
      )}
      <Debts report={report} />
      <div class="more">
        {notes.map((note) => (
          <p class="note">{plain(note)}</p>
        ))}
      </div>
      <p class="more">
        <button
          type="button"
          class="plain"
          onClick={() => saveText(reportJson(report), 'verify.json', 'application/json')}
        >
          Save the report
        </button>
      </p>
    </>
  )
}

const instant = (epochMs: number): string =>
  epochMs === 0 ? '' : `${new Date(epochMs).toISOString().slice(0, 19).replace('T', ' ')}Z`

const columns: readonly Column<LogReport>[] = [
  { title: 'ledger of', cell: ({ site }) => <b>{site}</b> },
  { title: 'entries', number: true, cell: ({ entries }) => grouped(entries) },
  {
    title: 'faults',
    number: true,
    cell: ({ findings }) =>
      findings === 0 ? '0' : <span class="failed">{grouped(findings)}</span>,
  },
  { title: 'newest entry', cell: ({ newestEpochMs }) => instant(newestEpochMs) },
  { title: 'root hash', wide: true, cell: ({ root }) => <span class="id">{root}</span> },
]
