// The image, inputs and outputs of a job, and the progress of each site that fetches them.

import { useEffect, useState } from 'preact/hooks'
import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import {
  namedLinesOf,
  receivedText,
  type ReceivedRow,
} from '../../../../protocol/api/text/received-text.ts'
import type { RemoteInputs, TransferRow } from '../../../../protocol/api/transfers.ts'
import { formatBytes } from '../../../../protocol/base/units.ts'
import { uploadedText } from '../../../../protocol/rules/jobs/data/upload-text.ts'
import { outputsText } from '../../../../protocol/rules/jobs/output-names.ts'
import { Table, type Column } from '../shared/components.tsx'
import { capitalized, grouped, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Details } from '../shared/layout.tsx'
import { call } from '../shared/session.ts'
import { Progress } from '../shared/status.tsx'

export function JobInputs({ job }: { job: JobDetail }): Rendered | null {
  const remote = useRemoteInputs(job)
  if (job.isSummary) return null
  const { inputsBytes, outputs, uploads, checkpoint } = job
  const { image, sourceBytes = 0, datasets = [] } = job.data ?? {}
  return (
    <Card title="Inputs and outputs">
      <Details
        rows={[
          image !== undefined && ['Image', <code>{plain(image)}</code>],
          ['Input files', inputsBytes > 0 ? formatBytes(inputsBytes) : 'None'],
          sourceBytes > 0 && ['From URLs', formatBytes(sourceBytes)],
          ['Data sets', datasets.join(', ')],
          remote && remote.total > 0 && ['Sources', <RemoteInputList inputs={remote} />],
          job.received && ['Received by', <ReceivedList key={job.job} job={job} />],
          ['Outputs', outputs.length > 0 ? plain(outputsText(outputs)) : 'stdout and stderr only'],
          checkpoint && ['Checkpoint', plain(checkpoint.join(' '))],
          uploads && ['Uploads', capitalized(plain(uploadedText(uploads)))],
        ]}
      />
    </Card>
  )
}

/** The list never changes, so it is requested once. If that fails, the totals are still shown. */
function useRemoteInputs({ job, data, isOthers }: JobDetail): RemoteInputs | undefined {
  const [loaded, setLoaded] = useState<{ job: string; inputs: RemoteInputs }>()
  useEffect(() => {
    if (!data || isOthers) return
    call('GET /v1/view/jobs/:id/inputs', { id: job }).then(
      (inputs) => setLoaded({ job, inputs }),
      () => {},
    )
  }, [job])
  return loaded?.job === job ? loaded.inputs : undefined
}

function RemoteInputList({ inputs: { rows, total } }: { inputs: RemoteInputs }): Rendered {
  return (
    <ul class="remote-inputs" aria-label="URLs and data sets">
      {rows.map(({ kind, source, path, task, sizeBytes }) => (
        <li>
          <b>{plain(path)}</b>
          {sizeBytes !== undefined && `, ${formatBytes(sizeBytes)}`}
          {task !== undefined && `, task ${task}`}{' '}
          <code class="note">{plain(kind === 'dataset' ? `data:${source}` : source)}</code>
        </li>
      ))}
      {total > rows.length && <li class="note">{grouped(total - rows.length)} more</li>}
    </ul>
  )
}

/** [SUPPLY-7] The complete list may be long, so it is requested only on a click. */
function ReceivedList({ job: { job: id, received = [] } }: { job: JobDetail }): Rendered {
  const [all, setAll] = useState<readonly ReceivedRow[]>()
  const [error, setError] = useState('')
  const showAll = (): void =>
    void call('GET /v1/jobs/:id', { id, query: { received: 1 } }).then(
      (job) => (setAll(job.received), setError('')),
      () => setError('The list could not be loaded.'),
    )
  // A list that was loaded earlier lacks the files that were fetched since.
  const rows = received.map((row) => {
    const loaded = all?.find(({ site }) => site === row.site)
    return loaded ? { ...row, ...loaded, offered: row.offered } : row
  })
  return (
    <ul class="remote-inputs" aria-label="Files that other sites have received">
      {rows.map((row) => (
        <li>
          {receivedText(row)}
          <code class="note received-paths">
            {[...namedLinesOf(row), ...row.offeredPaths].map(plain).join('\n')}
          </code>
          {(row.offered > row.offeredPaths.length || (!!row.named?.files && !row.named.paths)) && (
            <button type="button" class="link" onClick={showAll}>
              Show all {grouped(row.offered + (row.named?.files ?? 0))}
            </button>
          )}
        </li>
      ))}
      {error && <li class="refusal">{error}</li>}
    </ul>
  )
}

const transferColumns: readonly Column<TransferRow>[] = [
  { title: 'Site', cell: ({ site }) => <b>{site}</b> },
  { title: 'Source', cell: ({ from }) => (from === 'home' ? 'This site' : 'URLs') },
  {
    title: 'Progress',
    wide: true,
    cell: ({ site, bytesDone, bytesTotal, unpacking, throttled }) => (
      <Progress label={`Transfer to ${site}`} value={bytesDone} max={bytesTotal}>
        {formatBytes(bytesDone)} of {formatBytes(bytesTotal)}
        {throttled && ", waiting for a server's rate limit"}
        {unpacking && ', unpacking software'}
      </Progress>
    ),
  },
]

export function Transfers({ job: { transfers } }: { job: JobDetail }): Rendered | null {
  if (!transfers) return null
  return (
    <Card title="Transfers" subtitle="A site starts its tasks when it has their inputs." flush>
      <Table
        label="transfers"
        columns={transferColumns}
        rows={transfers}
        keyOf={({ site, from }) => `${site} ${from}`}
      />
    </Card>
  )
}
