// `gridnode billing balance`: shows the amounts that this site owes and is owed. Given the ledgers of
// several sites, it can also find cycles of debt that they could net.

import {
  chargedToAuthority,
  openAllocationBalances,
} from '../../../protocol/accounting/allocation-account.ts'
import type { PairSums } from '../../../protocol/accounting/history.ts'
import { findNetting, type Debt, type Netting } from '../../../protocol/accounting/netting.ts'
import { compareBytes, type SiteName } from '../../../protocol/base/ids.ts'
import { decimalCredits, microcredits, plural } from '../../../protocol/base/units.ts'
import { allocationText } from '../../accounting/allocation-text.ts'
import { debtAgeText, openDebtAges } from '../../accounting/debt-ages.ts'
import { billingOption, invoiceTerms } from '../../accounting/invoice-terms.ts'
import {
  fromDirectories,
  memberLedgers,
  openLedgers,
  requireMember,
  selectLedger,
  walkLedger,
  warnOfExportEnds,
  type LedgerSources,
} from '../../accounting/open-ledgers.ts'
import { siteArgument } from '../../base/argument-values.ts'
import { printResult, wrap, type Command, type Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'
import { credits, table } from '../../base/output.ts'

export const balance: Command = {
  usage: ['[options] [SITE]', '[options] --from DIR... [SITE]', '--netting [--from DIR...]'],
  about:
    'Shows the agreed, claimed, disputed and settled amounts between this site and each other ' +
    "site, with totals. The data comes from the local daemon's ledger or from exported " +
    'ledgers, which are verified first. With --netting, it finds cycles of debt among the ' +
    'members, or among the exports, and prints the commands that would settle them. Nothing ' +
    'is signed.',
  options: {
    from: { kind: 'list', value: 'DIR', help: 'an exported ledger, or a directory of them' },
    as: { kind: 'value', value: 'SITE', help: 'site to report on, if several ledgers are given' },
    netting: { kind: 'flag', help: 'propose settlements that cancel cycles of debt' },
    billing: billingOption,
  },
  examples: [
    ['gridnode billing balance', 'show the balances with all sites'],
    ['gridnode billing balance b.example', 'show the balance with one site'],
    [
      'gridnode billing balance --netting --from ledgers',
      'find cycles of debt in exported ledgers',
    ],
  ],
  notes:
    'A positive amount is owed to this site; a negative amount is owed by it. Payments are ' +
    'applied to the oldest charges first. The charges of a month are due billing.payment_term ' +
    'after the end of that month.',
  run: runBalance,
}

async function runBalance(context: Context): Promise<number> {
  const { args, terminal } = context
  const isNetting = args.flag('netting')
  if (isNetting && args.words.length > 0 && args.list('from').length === 0) {
    throw usageFailure('--netting takes no site; name exports with --from DIR...')
  }
  const siteArg = isNetting ? undefined : args.words[0]
  const directories = fromDirectories(args, isNetting ? args.words : args.words.slice(1))
  const other = siteArg === undefined ? undefined : siteArgument(siteArg)
  const sources =
    isNetting && directories.length === 0
      ? await memberLedgers(context)
      : await openLedgers(context, directories)
  if (isNetting) {
    const debts = await debtsIn(context, sources)
    const netting = findNetting(debts)
    await warnOfExportEnds(context, sources.ledgers)
    return printResult(context, netting, () => nettingText(context, netting, debts))
  }
  const ledger = selectLedger(sources, { as: args.value('as'), other })
  const ages = openDebtAges(ledger.site)
  const [granted, grantedAges] = [openAllocationBalances(), openDebtAges(ledger.site)]
  const { history, members } = await walkLedger(context, ledger, (event, known) => {
    ages.take(event)
    const charged = chargedToAuthority(event, known)
    if (charged) for (const sums of [granted, grantedAges]) sums.take(charged)
  })
  if (other !== undefined) requireMember(other, members, ledger)
  const terms = await invoiceTerms(context, sources)
  const rows = balancesOf(ledger.site, history.sums())
    .filter(({ site }) => other === undefined || site === other)
    .map((row) => ({ ...row, debt: ages.of(row, terms, terminal.nowEpochMs()) }))
  const allocations = granted
    .result()
    .filter(({ site }) => other === undefined || site === other)
    .map((row) => ({ ...row, debt: grantedAges.of(row, terms, terminal.nowEpochMs()) }))
  const parts = [
    rows.length === 0 && allocations.length > 0
      ? ''
      : balanceText(context, ledger.site, rows) + debtAgeText(context, rows),
    allocationText(context, allocations) + debtAgeText(context, allocations),
  ]
  const { exportEndEpochMs } = ledger
  if (!context.json) await warnOfExportEnds(context, [ledger])
  return printResult(
    context,
    { site: ledger.site, exportEndEpochMs, balances: rows, total: totalOf(rows), allocations },
    () => parts.filter(Boolean).join('\n'),
  )
}

/** Signed amounts. A positive amount is owed to this site. */
interface Amounts {
  /** Accepted but not settled. */
  readonly agreed: bigint
  readonly claimed: bigint
  readonly disputed: bigint
  readonly settled: bigint
}

/** The balance with one other site. */
interface Balance {
  readonly site: SiteName
  readonly net: bigint
  readonly owedToUs: Amounts
  readonly owedByUs: Amounts
}

const zeroAmounts: Amounts = { agreed: 0n, claimed: 0n, disputed: 0n, settled: 0n }

function balancesOf(us: SiteName, sums: readonly PairSums[]): Balance[] {
  const rows = new Map<SiteName, { owedToUs: Amounts; owedByUs: Amounts }>()
  for (const { creditor, debtor, accepted, settled, claimed, disputed } of sums) {
    if (creditor === debtor) continue
    const site = creditor === us ? debtor : creditor
    const row = rows.get(site) ?? { owedToUs: zeroAmounts, owedByUs: zeroAmounts }
    const amounts = { agreed: accepted - settled, claimed, disputed, settled }
    rows.set(site, creditor === us ? { ...row, owedToUs: amounts } : { ...row, owedByUs: amounts })
  }
  return [...rows]
    .toSorted(([a], [b]) => compareBytes(a, b))
    .map(([site, row]) => ({ site, net: row.owedToUs.agreed - row.owedByUs.agreed, ...row }))
}

function totalOf(rows: readonly Balance[]): Omit<Balance, 'site'> {
  const add = (left: Amounts, right: Amounts): Amounts => ({
    agreed: left.agreed + right.agreed,
    claimed: left.claimed + right.claimed,
    disputed: left.disputed + right.disputed,
    settled: left.settled + right.settled,
  })
  return rows.reduce<Omit<Balance, 'site'>>(
    (sum, row) => ({
      net: sum.net + row.net,
      owedToUs: add(sum.owedToUs, row.owedToUs),
      owedByUs: add(sum.owedByUs, row.owedByUs),
    }),
    { net: 0n, owedToUs: zeroAmounts, owedByUs: zeroAmounts },
  )
}

function balanceText(context: Context, us: SiteName, rows: readonly Balance[]): string {
  const { style, terminal } = context
  if (rows.length === 0) return `${us} has no balances with other sites.\n`
  const cells = (name: string, row: Omit<Balance, 'site'>): string[][] => [
    [name, 'owed to us', ...amountCells(row.owedToUs), credits(row.net)],
    ['', 'owed by us', ...amountCells(row.owedByUs), ''],
  ]
  const all = rows.flatMap((row) => cells(row.site, row))
  if (rows.length > 1) all.push(...cells('total', totalOf(rows)))
  return (
    table(
      [
        { title: `${us} WITH`, shrinkTo: 10 },
        { title: '' },
        { title: 'AGREED', align: 'right' },
        { title: 'CLAIMED', align: 'right' },
        { title: 'DISPUTED', align: 'right' },
        { title: 'SETTLED', align: 'right' },
        { title: 'BALANCE', align: 'right' },
      ],
      all,
      { width: terminal.out.columns(), style },
    ) + '\nagreed: accepted but not settled; a positive balance is owed to this site\n'
  )
}

function amountCells({ agreed, claimed, disputed, settled }: Amounts): string[] {
  return [agreed, claimed, disputed, settled].map(credits)
}

/**
 * Returns the net debt of each pair whose ledgers are both available, because both sites must sign.
 * If the ledgers differ, the smaller amount is used, which excludes statements in transit.
 */
async function debtsIn(context: Context, { ledgers: sources }: LedgerSources): Promise<Debt[]> {
  const nets = new Map<SiteName, ReadonlyMap<SiteName, bigint>>()
  for (const ledger of sources) {
    const { history } = await walkLedger(context, ledger, () => undefined)
    const rows = balancesOf(ledger.site, history.sums())
    nets.set(ledger.site, new Map(rows.map(({ site, net }) => [site, net])))
  }
  return [...nets].flatMap(([debtor, owed]) =>
    [...owed].flatMap(([creditor, net]): Debt[] => {
      const here = -net
      const there = nets.get(creditor)?.get(debtor) ?? 0n
      const amount = microcredits(here < there ? here : there)
      return amount > 0n ? [{ debtor, creditor, amount }] : []
    }),
  )
}

function nettingText(context: Context, netting: Netting, debts: readonly Debt[]): string {
  const { style } = context
  if (netting.circles.length === 0) {
    return `no cycle among ${plural(debts.length, 'debt')}: nothing to net\n`
  }
  const parts = netting.circles.map(
    ({ sites, amount, reference, settlements }) =>
      `${style.bold(`${credits(amount)} cr`)}  ${[...sites, sites[0]].join(' owes ')}\n` +
      settlements
        .map(
          ({ debtor, creditor }) =>
            `  at ${debtor}: gridnode billing ledger settle ${creditor} ${decimalCredits(amount)} ` +
            `--paid-by us --reference '${reference}'\n` +
            `  at ${creditor}: gridnode billing ledger settle --agree STATEMENT\n`,
        )
        .join(''),
  )
  const caution =
    'This is a proposal; nothing has been signed. Each pair settles separately, so all sites ' +
    "in a cycle should agree before the first one signs. Once all have signed, each site's " +
    "total balance is unchanged. 'gridnode billing ledger open' shows each STATEMENT."
  return (
    `${parts.join('\n')}\n${plural(netting.circles.length, 'cycle')} would clear ` +
    `${credits(netting.cleared)} cr of ${plural(debts.length, 'debt')}\n` +
    `${wrap(caution, 80).join('\n')}\n`
  )
}
