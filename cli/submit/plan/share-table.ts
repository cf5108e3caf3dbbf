// Lists what is sent with a job and what is not, for `explain`.

import { formatBytes } from '../../../protocol/base/units.ts'
import type { Context } from '../../base/command.ts'
import { printable, table } from '../../base/output.ts'
import { hasContent } from '../share/select-files.ts'
import type { JobShare } from './job-share.ts'
import {
  datasetPaths,
  obstacleLines,
  obstacleText,
  privatePaths,
  sharedPaths,
  warningsOf,
} from './share-text.ts'

const rowsShown = 100

export function shareJson(planned: JobShare) {
  const { draft, layers } = planned
  const { omitted, withheld } = draft.selection
  const large = withheld
    .filter((path) => !hasContent(draft.selection, path))
    .map((path) => ({ path, why: 'it is too large' }))
  return {
    paths: sharedPaths(planned),
    omitted: [
      ...datasetPaths(planned),
      ...omitted,
      ...privatePaths(draft),
      ...large,
      ...layers.flatMap((layer) => layer.withheld),
    ],
    runsAtHome: draft.obstacles.map((one) => obstacleText(draft, one)),
    warnings: warningsOf(planned).map((one) => obstacleText(draft, one)),
  }
}

export function shareTable({ terminal, style }: Context, planned: JobShare): string {
  const { paths, omitted, warnings } = shareJson(planned)
  const hasKind = paths.some(({ kind }) => kind !== '')
  const hasOffers = paths.some(({ bytesOnUse }) => bytesOnUse)
  const rows = paths
    .slice(0, rowsShown)
    .map(({ path, access, kind, files, bytes, bytesOnUse }) => [
      path,
      access,
      files + bytes > 0 ? formatBytes(bytes) : '',
      ...(hasOffers ? [bytesOnUse ? formatBytes(bytesOnUse) : ''] : []),
      ...(hasKind ? [kind] : []),
    ])
  const columns = [
    { title: 'PATH' },
    { title: 'ACCESS' },
    { title: 'SIZE' },
    ...(hasOffers ? [{ title: 'ONLY ON USE' }] : []),
    ...(hasKind ? [{ title: 'KIND' }] : []),
  ]
  const shown = table(columns, rows, { width: terminal.out.columns(), style, indent: 2 })
  const section = (title: string, lines: readonly string[]): string =>
    lines.length === 0
      ? ''
      : `\n${title}\n${lines
          .slice(0, rowsShown)
          .map((line) => `  ${printable(line)}\n`)
          .join('')}${moreText(lines)}`
  return [
    rows.length > 0 ? `\nsent with the job\n${shown}${moreText(paths)}` : '',
    section(
      'not sent',
      omitted.map(({ path, why }) => `${path}: ${why}`),
    ),
    section('the job runs at this site', obstacleLines(planned.draft)),
    section('warnings', warnings),
  ].join('')
}

function moreText({ length }: readonly unknown[]): string {
  return length > rowsShown ? `  and ${length - rowsShown} more; --json lists all\n` : ''
}
