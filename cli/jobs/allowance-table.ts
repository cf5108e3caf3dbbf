// What pays for jobs, a row each: what it gets, has spent and has left.

import type { AllowanceRow } from '../../node/http/api/users.ts'
import type { Context } from '../base/command.ts'
import { credits, table } from '../base/output.ts'
import { lastDay, thenText } from './allowance-text.ts'

export function allowanceTable(
  { terminal, style }: Context,
  allowances: readonly AllowanceRow[],
): string {
  const right = { align: 'right' } as const
  const isShared = allowances.some(({ granted }) => granted !== undefined)
  return table(
    [
      { title: 'PAYS FROM', shrinkTo: 9 },
      { title: 'GETS', ...right },
      { title: isShared ? 'SPENT HERE' : 'SPENT', ...right },
      { title: 'HELD', ...right },
      ...(isShared ? [{ title: 'GRANTED', ...right }] : []),
      { title: 'LEFT', ...right },
      { title: 'UNTIL' },
      { title: 'THEN' },
    ],
    allowances.map((one) => [
      one.project ?? 'own',
      getsText(one),
      credits(one.spent),
      credits(one.held),
      ...(isShared ? [credits(one.granted ?? '0')] : []),
      one.left === undefined ? '-' : credits(one.left),
      lastDay(one),
      one.of === undefined ? thenText[one.beyond] : 'asks for more',
    ]),
    { width: terminal.out.columns(), style },
  )
}

function getsText({ of, gets, period }: AllowanceRow): string {
  if (of !== undefined && gets === '0') return `on request from ${of}`
  return of === undefined ? `${credits(gets)} a ${period}` : `${credits(gets)} of ${of}`
}
