// Formats a table of allowances with their limit, spending and remaining credits.

import { lastDay, type AllowanceRow } from '../../protocol/api/users.ts'
import { roundedCredits } from '../../protocol/base/amount-text.ts'
import type { Context } from '../base/command.ts'
import { itemTable } from '../base/output.ts'
import { exhaustedText } from './allowance-text.ts'

export function allowanceTable(context: Context, allowances: readonly AllowanceRow[]): string {
  const isShared = allowances.some(({ granted }) => granted !== undefined)
  return itemTable(context, allowances, [
    { title: 'ALLOCATION', shrinkTo: 9, cell: (row) => row.project ?? 'personal' },
    { title: 'LIMIT', align: 'right', cell: limitText },
    {
      title: isShared ? 'SPENT HERE' : 'SPENT',
      align: 'right',
      cell: (row) => roundedCredits(row.spent),
    },
    { title: 'RESERVED', align: 'right', cell: (row) => roundedCredits(row.held) },
    isShared && {
      title: 'GRANTED',
      align: 'right',
      cell: (row) => roundedCredits(row.granted ?? '0'),
    },
    {
      title: 'LEFT',
      align: 'right',
      cell: ({ left }) => (left === undefined ? '-' : roundedCredits(left)),
    },
    { title: 'UNTIL', cell: lastDay },
    {
      title: 'IF SPENT',
      cell: ({ of, beyond }) => (of === undefined ? exhaustedText[beyond] : 'requests more'),
    },
  ])
}

function limitText({ of, gets, period }: AllowanceRow): string {
  if (of !== undefined && gets === '0') return `on request from ${of}`
  if (period === 'total') return `${roundedCredits(gets)} total`
  return of === undefined
    ? `${roundedCredits(gets)}/${period}`
    : `${roundedCredits(gets)} from ${of}`
}
