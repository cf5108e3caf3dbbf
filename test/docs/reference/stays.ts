// Generates docs/reference/stays.md from the tables of protocol/handling/.

import { bypassRows, uncheckedRows } from '../../../protocol/handling/handling.ts'
import { stayTexts } from '../../../protocol/handling/stay-causes.ts'
import { scopes, stayRows } from '../../../protocol/handling/stay-rows.ts'
import { code, page, plain, table } from './markdown.ts'

export function staysPage(): string {
  const list = (rows: readonly { readonly reason: string }[]): string =>
    rows.map(({ reason }) => `- ${plain(reason)}`).join('\n')
  return page([
    '# Why a job stays, or is not checked',
    '`gridnode quote --all SCRIPT` says which of these apply to a script, and `gridnode status JOB` to a job. ' +
      '`npm run docs` generates this page from the rules of the program.',
    '## Reasons in the request',
    'A job stays at its home for the first of these reasons that applies. ' +
      'Its [files](jobs/software.md#what-cannot-be-sent), its [modules](jobs/software.md#modules) and ' +
      '[the other sites](jobs/home.md#jobs-that-stay) can also keep it there.',
    table(['it stays because', 'to let it leave', 'jobs', 'cause'], stayRows.map((row) =>
      [plain(row.reason), plain(row.remedy), scopes[row.scope], code(row.code)])),
    '## Causes',
    '`gridnode admin stays` counts every waiting job that cannot leave under one of these causes.',
    table(['cause', 'meaning', 'what the administrator can do'], [...stayTexts].map(([name, [reason, fix]]) =>
      [code(name), plain(reason), plain(fix)])),
    '## Jobs that bypass the queue',
    "A job of the batch commands does not enter your cluster's queue if:",
    list(bypassRows),
    '## Jobs that are not checked',
    'A job is not checked for [missed files](jobs/software.md#missed-files) if:',
    table(['reason', '`handling.unchecked` in `status --json`'], Object.entries(uncheckedRows).map(([name, { reason }]) =>
      [plain(reason), code(name)])),
  ])
}
