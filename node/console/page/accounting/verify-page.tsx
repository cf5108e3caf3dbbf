// The Verify page: verifies the federation's live ledgers, or dropped exports, in the browser. It
// also states where the page came from, because a daemon serves it.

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
import { apiRequest, currentSiteInfo } from '../shared/session.ts'
import { openChecker, type Checker } from './checker.ts'
import { Debts } from './debts.tsx'
import { EvidenceWarning } from './evidence-warning.tsx'
import type { SelfTestResult } from './ledger-check.ts'
import { filesDropped, isReachable, ledgersIn, siteFiles } from './ledger-files.ts'
import { verdictOf } from './verdict.ts'

/** The verification in progress, or the result of the last one. */
type Check =
  | { readonly kind: 'runs'; readonly sinceMs: number; readonly at?: Progress }
  | { readonly kind: 'done'; readonly seconds: number; readonly report: VerifyReport }
  | { readonly kind: 'failed'; readonly problem: string }

type Found = Awaited<ReturnType<typeof filesDropped>>

export function Verify(): Shown {
  const [selfTest, setSelfTest] = useState<SelfTestResult>()
  const [check, setCheck] = useState<Check>()
  const [members, setMembers] = useState<readonly string[]>([])
  const checker = useRef<Checker>(undefined)
  const checkerNow = (): Checker => {
    if (!checker.current) {
      checker.current = openChecker()
      checker.current.selfTest.then(setSelfTest, () => {})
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
      const { site, pairs } = await apiRequest<LedgerSummary>('v1/ledger')
      setMembers(pairs.map((pair) => pair.site))
      const reachable = await Promise.all(
        pairs.map(async ({ site: other }) => ((await isReachable(other)) ? [other] : [])),
      )
      return verifyLive([site, ...reachable.flat()], (sites) => verify(sites.map(siteFiles)))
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
  const { site, isOffline } = currentSiteInfo()!
  return (
    <div onDragOver={(event: Event) => event.preventDefault()} onDrop={dropped}>
      <h1>Verify</h1>
      <p class="answer" role="status">
        {statusOf(check, members)}
      </p>
      <div class="bar">
        {!isOffline && (
          <button type="button" class="plain" onClick={checkSites}>
            Verify the federation’s ledgers
          </button>
        )}
        <label class="choose">
          {isOffline ? 'Choose' : 'or choose'} an export directory, or drop it here:{' '}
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
      <h2>Trusting this page</h2>
      <p>
        It performs the same checks as <code>gridnode verify</code> does, with the same code.
        {selfTest && selfTestText(selfTest)}
      </p>
      {isOffline ? (
        <>
          <p>
            This page is served by your own copy of the program. No daemon is involved, and the
            ledgers do not leave this machine.
          </p>
          <Command line="gridnode verify DIR..." />
        </>
      ) : (
        <>
          <p>
            However, this page is served by {site}, and a dishonest site could serve a modified
            page. For an independent result, obtain exports from the sites (
            <code>gridnode ledger export</code>) and verify them with your own copy of the program,
            in a browser or on the command line:
          </p>
          <p>
            <Command line="gridnode open --offline" />
          </p>
          <p>
            <Command line="gridnode verify DIR..." />
          </p>
          <div class="foot">
            <a href={linkTo('ledger')}>ledger</a>
          </div>
        </>
      )}
    </div>
  )
}

function selfTestText({ right, of }: SelfTestResult): string {
  const consequence = right === of ? '' : ', so it cannot verify ledgers'
  return ` This browser passed ${right} of ${of} signature self-tests${consequence}.`
}

function statusOf(check: Check | undefined, members: readonly string[]): Shown | string {
  switch (check?.kind) {
    case undefined:
      return (
        'Nothing has been verified yet. This browser can check every signature, sequence ' +
        'number, total and hash in the ledgers.'
      )
    case 'runs':
      return 'Verifying the ledgers.'
    case 'failed':
      return `Verification was aborted: ${plain(check.problem)}`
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

/** Shows the progress. It is not a live region, because it changes constantly. */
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
      <progress max={at?.of ?? 1} value={at?.entries ?? 0} aria-label="progress" />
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
    ...report.unusable.map(({ path, detail }) => `${path} is not a ledger: ${detail}`),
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
                    <span class="note">{plural(following, 'more error')} caused by it</span>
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
          Download report
        </button>
      </p>
    </>
  )
}

const instant = (epochMs: number): string =>
  epochMs === 0 ? '' : `${new Date(epochMs).toISOString().slice(0, 19).replace('T', ' ')}Z`

const columns: readonly Column<LogReport>[] = [
  { title: 'site', cell: ({ site }) => <b>{site}</b> },
  { title: 'entries', number: true, cell: ({ entries }) => grouped(entries) },
  {
    title: 'errors',
    number: true,
    cell: ({ findings }) =>
      findings === 0 ? '0' : <span class="failed">{grouped(findings)}</span>,
  },
  { title: 'newest entry', cell: ({ newestEpochMs }) => instant(newestEpochMs) },
  { title: 'root hash', wide: true, cell: ({ root }) => <span class="id">{root}</span> },
]
