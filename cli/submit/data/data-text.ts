// Formats a job's resolved data: the summary of `submit`, and the pins of `explain`.

import { formatBytes, plural } from '../../../protocol/base/units.ts'
import type { DataEntry } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import type { Context } from '../../base/command.ts'
import { printable, table } from '../../base/output.ts'
import type { ResolvedData } from './data-summary.ts'

const entriesShown = 20

/** Describes the image and the size of the inputs. */
export function summaryText(data: ResolvedData, key: JobData, tasks: number): string {
  const { common_bytes: common, task_bytes_max: own, datasets } = key
  const sizes =
    tasks === 1
      ? [common + own > 0 && `${formatBytes(common + own)} of inputs`]
      : [
          common > 0 && `${formatBytes(common)} common to all`,
          own > 0 && `up to ${formatBytes(own)} per task`,
        ]
  const parts = [
    plural(tasks, 'task'),
    sizes.filter(Boolean).join(', '),
    datasets.length > 0 && `data ${datasets.length === 1 ? 'set' : 'sets'} ${listed(datasets)}`,
  ]
  return `${imageText(data)}${parts.filter(Boolean).join('; ')}\n`
}

export function pinsText({ terminal, style }: Context, data: ResolvedData): string {
  const { entries, each } = data.list
  const shown = entries.toSorted((a, b) => (a.task ?? -1) - (b.task ?? -1)).slice(0, entriesShown)
  const pins = table(
    [
      { title: 'INPUT', shrinkTo: 16 },
      { title: 'TASK' },
      { title: 'SIZE' },
      { title: 'PIN', shrinkTo: 24 },
    ],
    shown.map((entry) => [
      entry.path,
      String(entry.task ?? 'all'),
      entry.kind === 'source' ? formatBytes(entry.size_bytes) : '',
      pinText(entry),
    ]),
    { width: terminal.out.columns(), style, indent: 2 },
  )
  const more = entries.length - shown.length
  const text = [
    imageText(data),
    each ? `--each creates ${plural(each.length, 'task')}\n` : '',
    data.origins.length > 0 ? `the host must allow ${printable(listed(data.origins))}\n` : '',
    shown.length > 0 ? pins : '',
    more > 0 ? `  and ${more} more; --json lists all\n` : '',
  ].join('')
  return text && `\n${text}`
}

function pinText(entry: DataEntry): string {
  if (entry.kind === 'local') return 'local file'
  if (entry.kind === 'dataset') return `data set ${entry.name}`
  if (entry.sha256) return `SHA-256 ${entry.sha256}`
  return entry.etag ? `ETag ${entry.etag}` : `modified ${entry.last_modified}`
}

function imageText({ list, image }: ResolvedData): string {
  if (!image || !list.image || list.image.kind === 'dataset') return ''
  const what =
    list.image.kind === 'registry'
      ? `sha256:${list.image.digest.slice(0, 12)}`
      : `a ${list.image.format === 'sif' ? 'SIF' : 'SquashFS'} image`
  const archs = image.archs.length > 0 ? `, for ${listed(image.archs)}` : ''
  return `image ${printable(image.name)} is ${what}, ${formatBytes(image.sizeBytes)}${archs}\n`
}

function listed(names: readonly string[]): string {
  return [names.slice(0, -1).join(', '), names.at(-1)].filter(Boolean).join(' and ')
}
