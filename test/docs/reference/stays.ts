// Generates docs/reference/stays.md from the tables of protocol/handling/, and from stay-cases.ts.

import { bypassRows, uncheckedRows } from '../../../protocol/handling/handling.ts'
import { stayTexts } from '../../../protocol/handling/stay-causes.ts'
import { scopes, stayRows } from '../../../protocol/handling/stay-rows.ts'
import { stayCodes } from '../../../protocol/rules/jobs/stay-reasons.ts'
import { directiveNames, nativeKeys, optionTable } from '../../../protocol/scripts/options/option-table.ts'
import { code, page, plain, table } from './markdown.ts'
import { fileCases, siteCases, waitingCases, type StayCase } from './stay-cases.ts'

const head = ['it stays because', 'to let it leave', 'jobs', 'cause']

function caseTable(cases: readonly StayCase[]): string {
  return table(head, cases.map(([name, reason, remedy, jobs = scopes.all]) => [reason, remedy, jobs, code(name)]))
}

function travelOptions(): string {
  return directiveNames.filter((name) => nativeKeys('travel').includes(optionTable[name].key))
    .map((name) => code(`--${optionTable[name].shownAs ?? name}`)).join(', ')
}

function requireAllCodes(): void {
  const cases = [...fileCases, ...waitingCases, ...siteCases]
  const described = new Set([...stayRows.map((row) => row.code), ...cases.map(([name]) => name), 'other'])
  const missing = stayCodes.filter((name) => !described.has(name))
  if (missing.length > 0) throw new Error(`describe ${missing.join(', ')} in stay-cases.ts`)
}

export function staysPage(): string {
  requireAllCodes()
  const list = (rows: readonly { readonly reason: string }[]): string =>
    rows.map(({ reason }) => `- ${plain(reason)}`).join('\n')
  return page([
    '# Why a job stays, or is not checked',
    '`gridnode quote --all SCRIPT` says which of these apply to a script, and `gridnode status JOB` to a job. ' +
      '`npm run docs` generates this page from the rules of the program.',
    '## Reasons in the request',
    'A job that stays waits and runs at its home, as it would without gridnode. A partition, account or QOS alone does ' +
      'not keep it there. If several reasons apply, gridnode shows one.',
    table(head, stayRows.map((row) =>
      [plain(row.reason), plain(row.remedy), scopes[row.scope], code(row.code)])),
    '## Files and software',
    'These reasons follow from the script and the files that it uses. To override them, exclude your site with `--sites`, ' +
      'in `gridnode submit` or the batch commands. That never sends a path that must not leave.',
    caseTable(fileCases),
    '## Earlier runs and the queue',
    caseTable(waitingCases),
    '## Other sites and funds',
    caseTable(siteCases),
    '## Causes',
    '`gridnode admin stays` counts every waiting job that cannot leave under one of these causes.',
    table(['cause', 'meaning', 'what the administrator can do'], [...stayTexts].map(([name, [reason, fix]]) =>
      [code(name), plain(reason), plain(fix)])),
    '## Jobs that bypass the queue',
    "A job of the batch commands does not enter your cluster's queue if:",
    list(bypassRows),
    'Nor does one that excludes your site, or that [runs in a copy](jobs/home.md) for another reason. A job for your own ' +
      `scheduler enters its queue, or can leave through overflow, only if its \`#GRID\` lines have no options but these: ${travelOptions()}. ` +
      '`--in` must name a local path, without renaming it.',
    '## Jobs that are not checked',
    'A job is not checked for [missed files](jobs/software.md#missed-files) if:',
    table(['reason', '`handling.unchecked` in `status --json`'], Object.entries(uncheckedRows).map(([name, { reason }]) =>
      [plain(reason), code(name)])),
  ])
}
