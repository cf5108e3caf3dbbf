// The results tab of a job: lists its output files for preview and download.

import { useEffect, useRef, useState } from 'preact/hooks'
import { archiveName } from '../../../../../protocol/api/archive-name.ts'
import type { JobDetail, ResultFile } from '../../../../../protocol/api/jobs.ts'
import { formatBytes } from '../../../../../protocol/base/units.ts'
import {
  uploadedText,
  uploadWarnings,
} from '../../../../../protocol/rules/jobs/data/upload-text.ts'
import { Refusal, Table, Typed, type Column } from '../../shared/components.tsx'
import { Button, LinkButton } from '../../shared/controls.tsx'
import { plain, plural } from '../../shared/format.ts'
import type { Rendered } from '../../shared/html.ts'
import { Icon } from '../../shared/icon.tsx'
import { Card } from '../../shared/layout.tsx'
import { useResponse } from '../../shared/live.ts'
import { linkTo, type PageRoute } from '../../shared/route.ts'
import {
  asRefused,
  download,
  downloadOf,
  type Download,
  type Refused,
} from '../../shared/session.ts'
import { Empty, Pending } from '../../shared/status.tsx'
import { ResultView } from './result-view.tsx'
import { RunningFiles } from './running-files.tsx'

type Props = { job: JobDetail; query: PageRoute['query'] }

export function Results({ job, query }: Props): Rendered {
  const { running, done, failed, cancelled } = job.tasks
  const mayPeek = running > 0 && !job.isOthers
  return (
    <>
      {mayPeek && <RunningFiles job={job} query={query} />}
      {(!mayPeek || done + failed + cancelled > 0) && <ReturnedFiles job={job} query={query} />}
    </>
  )
}

function ReturnedFiles({ job, query }: Props): Rendered {
  const from = Number(query.get('from') ?? 0) || ''
  const { value, error } = useResponse('GET /v1/view/jobs/:id/results', {
    id: job.job,
    query: { from: from || undefined },
  })
  const [problem, setProblem] = useState<Refused>()
  const preview = useRef<HTMLDivElement>(null)
  // The preview is above the list, which may be long.
  useEffect(() => preview.current?.focus(), [query.get('file')])
  if (!value) return <Pending error={error} />
  const { nextTask, leftOut } = value
  const files = value.files.filter(({ url }) => url === undefined)
  const isArray = job.tasks.total > 1
  if (value.files.length === 0 && from !== '') {
    const first = (
      <LinkButton href={linkTo(`jobs/${job.job}/results`)}>Show from the first task</LinkButton>
    )
    return <Empty title={`No results from task ${from} onward`} icon="file" action={first} />
  }
  if (value.files.length === 0) {
    return (
      <Empty title="No results" icon="file">
        {job.endedEpochMs === undefined
          ? 'Results appear here as tasks finish.'
          : 'The job ended before a task returned any files.'}
      </Empty>
    )
  }
  const startDownload = (request: Download, name: string): void => {
    download(request, name).then(
      () => setProblem(undefined),
      (cause) => setProblem(asRefused(cause)),
    )
  }
  const fileAt = (path: string): Download =>
    downloadOf('GET /v1/jobs/:id/results/file', { id: job.job, query: { path } })
  const actions: FileActions = {
    save: (path) => startDownload(fileAt(path), path.replace(/^.*\//, '')),
    linkOf: (path) => linkTo(`jobs/${job.job}/results`, { from, file: path }),
  }
  const shown = files.find(({ path }) => path === query.get('file'))
  const groups = groupsOf(files, isArray ? taskOf : directoryOf)
  const isPart = from !== '' || nextTask !== undefined
  const zipName = `${archiveName({ id: job.job, name: job.name })}.zip`
  return (
    <>
      {problem && <Refusal error={problem} />}
      {job.native && (
        <p class="note">
          Tasks in the home's scheduler write their files to the job's own directory. Only the end
          of their output is listed here.
        </p>
      )}
      {shown && (
        <div class="result-preview" key={shown.path} ref={preview} tabIndex={-1}>
          <Card
            title={plain(shown.path)}
            subtitle={formatBytes(shown.sizeBytes)}
            actions={
              <>
                <Button small icon="download" onClick={() => actions.save(shown.path)}>
                  Download
                </Button>
                <LinkButton small href={actions.linkOf('')}>
                  Close
                </LinkButton>
              </>
            }
          >
            <ResultView request={fileAt(shown.path)} file={shown} />
          </Card>
        </div>
      )}
      <Card
        title="Files"
        subtitle={`${plural(files.length, 'file')}, ${sizeOf(files)}${isPart ? ' on this page' : ''}. Select a file to preview it.`}
        actions={
          <>
            {isArray && isPart && <FromTask job={job.job} from={from} />}
            <Button
              kind="primary"
              icon="download"
              onClick={() =>
                startDownload(
                  downloadOf('GET /v1/jobs/:id/results/all', {
                    id: job.job,
                    query: { format: 'zip' },
                  }),
                  zipName,
                )
              }
            >
              Download all
            </Button>
          </>
        }
        flush
      >
        <Table
          label="results"
          columns={
            isArray
              ? inGroups('Task', actions)
              : groups.length > 1
                ? inGroups('Directory', actions)
                : ofOne(actions)
          }
          rows={isArray || groups.length > 1 ? groups : groupsOf(files, ({ path }) => path)}
          keyOf={(group) => group.name}
        />
      </Card>
      <Uploaded job={job} files={value.files.filter(({ url }) => url !== undefined)} />
      {leftOut > 0 && (
        <p class="note">{plural(leftOut, 'more file')}: use Download all to get them.</p>
      )}
      {nextTask !== undefined && (
        <p class="more">
          <LinkButton href={linkTo(`jobs/${job.job}/results`, { from: nextTask })}>
            Next page, from task {nextTask}
          </LinkButton>
        </p>
      )}
    </>
  )
}

function FromTask({ job, from }: { job: string; from: number | '' }): Rendered {
  const go = (event: Event): void => {
    const { value } = event.target as HTMLInputElement
    location.hash = linkTo(`jobs/${job}/results`, { from: value })
  }
  return (
    <label class="from">
      From task <Typed type="number" min="0" value={String(from)} onChange={go} />
    </label>
  )
}

/** Lists the files that are at the job's `out_to` URL, and not at this site. */
function Uploaded({ job, files }: { job: JobDetail; files: readonly ResultFile[] }): Rendered {
  if (!job.uploads) return <span />
  return (
    <>
      <p class="text">{plain(uploadedText(job.uploads))}</p>
      {uploadWarnings(job).map((text) => (
        <p class="text">{plain(text)}</p>
      ))}
      {files.length > 0 && (
        <Table
          label="uploaded files"
          columns={uploadColumns}
          rows={files}
          keyOf={(file) => file.path}
        />
      )}
    </>
  )
}

const uploadColumns: readonly Column<ResultFile>[] = [
  { title: 'Uploaded file', wide: true, cell: ({ path }) => plain(path) },
  { title: 'Size', number: true, cell: ({ sizeBytes }) => formatBytes(sizeBytes) },
]

const sizeOf = (files: readonly ResultFile[]): string =>
  formatBytes(files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0))

interface Group {
  readonly name: string
  readonly files: readonly ResultFile[]
}

const taskOf = ({ path }: ResultFile): string => path.replace(/\/.*/, '')
/** Returns the file's directory; '' at the top level. */
const directoryOf = ({ path }: ResultFile): string => path.replace(/[^/]*$/, '')

function groupsOf(
  files: readonly ResultFile[],
  nameOf: (file: ResultFile) => string,
): readonly Group[] {
  return [...Map.groupBy(files, nameOf)]
    .map(([name, own]) => ({ name, files: own }))
    .toSorted((one, other) => Number(other.name === '') - Number(one.name === ''))
}

interface FileActions {
  save(path: string): void
  /** Returns the link to the file's preview. */
  linkOf(path: string): string
}

function inGroups(title: 'Task' | 'Directory', actions: FileActions): readonly Column<Group>[] {
  const isTask = title === 'Task'
  return [
    { title, number: isTask, cell: ({ name }) => plain(name) || '.' },
    {
      title: 'Size',
      number: true,
      cell: ({ files }) => sizeOf(files),
    },
    {
      title: 'Files',
      wide: true,
      cell: ({ name, files }) => (
        <ul class="files">
          {files.map((file) => (
            <li>
              <File
                file={file}
                actions={actions}
                name={file.path.slice(name.length + (isTask ? 1 : 0))}
              />{' '}
              <span class="note">{formatBytes(file.sizeBytes)}</span>
            </li>
          ))}
        </ul>
      ),
    },
  ]
}

function ofOne(actions: FileActions): readonly Column<Group>[] {
  return [
    {
      title: 'File',
      cell: ({ name, files: [file] }) => file && <File file={file} actions={actions} name={name} />,
    },
    { title: 'Size', wide: true, cell: ({ files: [file] }) => formatBytes(file!.sizeBytes) },
  ]
}

function File({
  file,
  name,
  actions,
}: {
  file: ResultFile
  name: string
  actions: FileActions
}): Rendered {
  return (
    <>
      <a href={actions.linkOf(file.path)}>{plain(name)}</a>{' '}
      <button
        type="button"
        class="link"
        title="Download"
        aria-label={`download ${plain(name)}`}
        onClick={() => actions.save(file.path)}
      >
        <Icon name="download" />
      </button>
    </>
  )
}
