// The Verify page: verifies the federation's live ledgers, or dropped exports, in the browser. It
// also states where the page came from, because a daemon serves it.

import { useEffect, useRef, useState } from 'preact/hooks'
import { decisionText } from '../../../../protocol/accounting/verify/governance.ts'
import type { LogFiles } from '../../../../protocol/accounting/verify/log-files.ts'
import {
  findingText,
  firstCauses,
  reportJson,
} from '../../../../protocol/accounting/verify/report.ts'
import type {
  LogReport,
  Progress,
  VerifyReport,
} from '../../../../protocol/accounting/verify/verify.ts'
import { formatDuration } from '../../../../protocol/base/units.ts'
import { messageOf } from '../../../system/failure.ts'
import { Command, Table, type Column } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { saveText } from '../shared/save.ts'
import { call, currentSiteInfo } from '../shared/session.ts'
import { Badge, Banner, Progress as ProgressBar } from '../shared/status.tsx'
import { openChecker, type Checker } from './checker.ts'
import { Debts } from './debts.tsx'
import { instant } from './entry-fields.ts'
import { EvidenceWarning } from './evidence-warning.tsx'
import type { SelfTestResult } from './ledger-check.ts'
import { filesDropped, isReachable, ledgersIn, siteFiles } from './ledger-files.ts'
import { uncheckedSites, verdictOf } from './verdict.ts'

/** The verification in progress, or the result of the last one. */
type Check =
  | { readonly kind: 'runs'; readonly sinceMs: number; readonly at?: Progress }
  | { readonly kind: 'done'; readonly seconds: number; readonly report: VerifyReport }
  | { readonly kind: 'failed'; readonly problem: string }

type Found = Awaited<ReturnType<typeof filesDropped>>

export function Verify(): Rendered {
  const [selfTest, setSelfTest] = useState<SelfTestResult>()
  const [check, setCheck] = useState<Check>()
  const [members, setMembers] = useState<readonly string[]>([])
  const checker = useRef<Checker>(undefined)
  const input = useRef<HTMLInputElement>(null)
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
        show({ kind: 'failed', problem: messageOf(error) })
      },
    )
  }
  const checkSites = (): void =>
    run(async (verify) => {
      const { site, pairs } = await call('GET /v1/ledger')
      const { expelled = [], excluded = [] } =
        (await call('GET /v1/federation')).governance.decision ?? {}
      const gone = new Set([...expelled.map((one) => one.site), ...excluded])
      setMembers([site, ...pairs.map((pair) => pair.site).filter((other) => !gone.has(other))])
      const reachable = await Promise.all(
        pairs.map(async ({ site: other }) => ((await isReachable(other)) ? [other] : [])),
      )
      return verify([site, ...reachable.flat()].map(siteFiles))
    })
  const checkFiles = (files: Found | Promise<Found>): void => {
    setMembers([])
    run(async (verify) => verify(await ledgersIn(await files)))
  }
  const chosen = (): void => {
    const files = [...(input.current!.files ?? [])]
    if (files.length === 0) return
    checkFiles(files.map((file) => ({ path: file.webkitRelativePath || file.name, file })))
    // Allows the same directory to be chosen again.
    input.current!.value = ''
  }
  const dropped = (event: DragEvent): void => {
    event.preventDefault()
    if (event.dataTransfer) checkFiles(filesDropped(event.dataTransfer.items))
  }
  const { site, isOffline } = currentSiteInfo()!
  return (
    <div onDragOver={(event) => event.preventDefault()} onDrop={dropped}>
      <PageHeader
        title="Verify"
        subtitle="Checks the ledgers in this browser. You can also drop an export directory on this page."
      >
        <Button
          kind={isOffline ? 'primary' : 'secondary'}
          icon="upload"
          onClick={() => input.current!.click()}
        >
          Choose an export
        </Button>
        {!isOffline && (
          <Button kind="primary" icon="shield" onClick={checkSites}>
            Verify the federation’s ledgers
          </Button>
        )}
      </PageHeader>
      <input type="file" multiple webkitdirectory hidden ref={input} onChange={chosen} />
      <div role="status">
        <Status check={check} members={members} />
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
      {check?.kind === 'done' && <Result report={check.report} members={members} />}
      <Card title="Trusting this page">
        <p>
          It performs the same checks as <code>gridnode audit verify</code> does, with the same
          code.
          {selfTest && selfTestText(selfTest)}
        </p>
        {isOffline ? (
          <p>
            This page is served by your own copy of the program. No daemon is involved, and the
            ledgers do not leave this machine.
          </p>
        ) : (
          <p>
            However, this page is served by {site}, and a dishonest site could serve a modified
            page. For an independent result, obtain exports from the sites (
            <code>gridnode billing ledger export</code>) and verify them with your own copy of the
            program, in a browser or on the command line:
          </p>
        )}
        <div class="row">
          {!isOffline && <Command line="gridnode open --offline" />}
          <Command line="gridnode audit verify DIR..." />
        </div>
      </Card>
    </div>
  )
}

function selfTestText({ right, of }: SelfTestResult): string {
  const consequence = right === of ? '' : ', so it cannot verify ledgers'
  return ` This browser passed ${right} of ${of} signature self-tests${consequence}.`
}

const verdictTones = { verified: 'good', incomplete: 'warn', failed: 'bad' } as const

function Status({
  check,
  members,
}: {
  check: Check | undefined
  members: readonly string[]
}): Rendered {
  switch (check?.kind) {
    case undefined:
      return (
        <Banner large title="Not verified yet">
          This browser can check every signature, sequence number, total and hash in the ledgers.
        </Banner>
      )
    case 'runs':
      return <Banner large tone="busy" title="Verifying the ledgers…" />
    case 'failed':
      return (
        <Banner large tone="warn" title="Verification was aborted">
          {plain(check.problem)}
        </Banner>
      )
    case 'done': {
      const { kind, headline, detail } = verdictOf(check.report, members)
      return (
        <div class={`verdict ${kind}`}>
          <Banner large tone={verdictTones[kind]} title={headline}>
            {detail} Checked in {check.seconds.toFixed(1)} s in this browser.
          </Banner>
        </div>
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
}): Rendered {
  const seconds = (performance.now() - sinceMs) / 1_000
  const left = at && at.entries > 0 ? Math.ceil((seconds * (at.of - at.entries)) / at.entries) : 0
  return (
    <Card>
      <div class="checking">
        <ProgressBar label="Progress" max={at?.of ?? 1} value={at?.entries ?? 0}>
          {at
            ? `${grouped(at.entries)} of ${grouped(at.of)} entries${
                left > 0 ? `, ${formatDuration(left)} left` : ''
              }, ${plain(at.path)}`
            : 'Reading the ledgers'}
        </ProgressBar>
        <Button onClick={stop}>Stop</Button>
      </div>
    </Card>
  )
}

/** A ledger and its result. It has no `log` if it was not checked. */
interface LedgerRow {
  readonly site: string
  readonly log?: LogReport
  /** Verification failed, possibly because this ledger contradicts another one. */
  readonly isSuspect?: boolean
}

function Result({
  report,
  members,
}: {
  report: VerifyReport
  members: readonly string[]
}): Rendered {
  const causes = firstCauses(report)
  const notes = [
    ...report.unusable.map(({ path, detail }) => `${path} is not a ledger: ${detail}`),
    ...report.decisions.map(decisionText),
    ...report.notes,
  ]
  const rows: readonly LedgerRow[] = [
    ...report.logs.map((log) => ({ site: log.site, log, isSuspect: report.verdict === 'broken' })),
    ...uncheckedSites(report, members).map((site) => ({ site })),
  ]
  return (
    <>
      {causes.length > 0 && (
        <Card title="Errors" flush>
          <ul class="findings">
            {causes.map(({ finding, following }) => (
              <li>
                <Badge tone="bad">Error</Badge>
                <p>
                  {plain(findingText(finding))}{' '}
                  {following > 0 && (
                    <span class="note">{plural(following, 'more error')} caused by it</span>
                  )}
                </p>
              </li>
            ))}
          </ul>
        </Card>
      )}
      <Card
        title="Ledgers"
        flush
        actions={
          <Button
            small
            icon="download"
            onClick={() => saveText(reportJson(report), 'verify.json', 'application/json')}
          >
            Download report
          </Button>
        }
      >
        {rows.length > 0 && (
          <Table
            label="ledgers"
            columns={columns}
            rows={rows}
            keyOf={({ site, log }) => log?.path ?? site}
          />
        )}
        {notes.length > 0 && (
          <ul class="remarks note">
            {notes.map((note) => (
              <li>{plain(note)}</li>
            ))}
          </ul>
        )}
      </Card>
      <Debts report={report} />
    </>
  )
}

function resultBadge({ log, isSuspect }: LedgerRow): Rendered {
  if (!log) return <Badge tone="warn">Not checked</Badge>
  if (isSuspect && log.findings === 0) return <Badge>Valid on its own</Badge>
  return log.findings === 0 ? (
    <Badge tone="good">No errors</Badge>
  ) : (
    <Badge tone="bad">{plural(log.findings, 'error')}</Badge>
  )
}

const columns: readonly Column<LedgerRow>[] = [
  { title: 'Site', cell: ({ site }) => <b>{site}</b> },
  { title: 'Result', cell: resultBadge },
  { title: 'Entries', number: true, cell: ({ log }) => log && grouped(log.entries) },
  {
    title: 'Newest entry',
    cell: ({ log }) => (log?.newestEpochMs ? instant(log.newestEpochMs) : ''),
  },
  { title: 'Root hash', wide: true, cell: ({ log }) => log && <span class="id">{log.root}</span> },
]
