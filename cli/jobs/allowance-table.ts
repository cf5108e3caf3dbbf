// Formats a table of allowances with their limit, spending and remaining credits.

import type { AllowanceRow } from '../../protocol/api/users.ts'
import type { Context } from '../base/command.ts'
import { credits, table } from '../base/output.ts'
import { exhaustedText, lastDay } from './allowance-text.ts'

export function allowanceTable(
  { terminal, style }: Context,
  allowances: readonly AllowanceRow[],
): string {
  const right = { align: 'right' } as const
  const isShared = allowances.some(({ granted }) => granted !== undefined)
  return table(
    [
      { title: 'ALLOWANCE', shrinkTo: 9 },
      { title: 'LIMIT', ...right },
      { title: isShared ? 'SPENT HERE' : 'SPENT', ...right },
      { title: 'RESERVED', ...right },
      ...(isShared ? [{ title: 'GRANTED', ...right }] : []),
      { title: 'LEFT', ...right },
      { title: 'UNTIL' },
      { title: 'IF SPENT' },
    ],
    allowances.map((one) => [
      one.project ?? 'personal',
      limitText(one),
      credits(one.spent),
      credits(one.held),
      ...(isShared ? [credits(one.granted ?? '0')] : []),
      one.left === undefined ? '-' : credits(one.left),
      lastDay(one),
      one.of === undefined ? exhaustedText[one.beyond] : 'requests more',
    ]),
    { width: terminal.out.columns(), style },
  )
}

function limitText({ of, gets, period }: AllowanceRow): string {
  if (of !== undefined && gets === '0') return `on request from ${of}`
  return of === undefined ? `${credits(gets)}/${period}` : `${credits(gets)} from ${of}`
}
