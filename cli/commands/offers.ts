// `gridnode sites`: lists the capacity and prices of each site, according to the offers that the
// daemon has received.

import { formatMultiplier, rentalsText } from '../../protocol/accounting/price-list.ts'
import type { OfferRow } from '../../protocol/api/jobs.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { attributeName, renamedAttributes } from '../../protocol/base/standard-names.ts'
import { formatBytes, formatDuration } from '../../protocol/base/units.ts'
import { offeredGpuModels } from '../../protocol/rules/jobs/gpu-model.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { printResult, wrap, type Command, type Context } from '../base/command.ts'
import { failure, usageFailure } from '../base/failure.ts'
import { clockText, credits, itemTable, printable } from '../base/output.ts'

export const offers: Command = {
  usage: ['[options] [SITE...]'],
  about:
    'Lists the total capacity, free capacity and prices of each site, according to its latest ' +
    'signed offer. CORE-HOUR is the posted price, and NOW is the price that currently ' +
    'applies to this site. With SITE, it shows the full offer, including the attributes ' +
    'available to expressions. * marks the local site. If a site does not currently accept ' +
    'tasks, FREE shows down, frozen (proven misbehavior), drained, or the time from which it ' +
    "accepts guest jobs, such as 'from 18:00'. Sites without a scheduler are not listed.",
  options: {
    where: {
      kind: 'value',
      short: 'w',
      value: 'EXPR',
      help: 'show only sites for which EXPR is true',
    },
    attributes: { kind: 'flag', help: 'list the attributes available to expressions' },
  },
  examples: [
    ['gridnode sites', 'list all sites'],
    [
      "gridnode sites --where 'cores_free >= 8 && speed_permille > 1000'",
      'list the fast sites with at least 8 free cores',
    ],
    ['gridnode sites --where \'"gcc" in software\'', 'list the sites that provide gcc'],
    ['gridnode sites site-b.example', 'show the full offer of one site'],
  ],
  run: runOffers,
}

async function runOffers(context: Context): Promise<number> {
  const { args } = context
  if (args.flag('attributes')) return listAttributes(context)
  const where = args.value('where')
  if (where?.trim() === '') throw usageFailure('--where: the expression is empty')
  if (where !== undefined) {
    // A longer expression would exceed the request header limit before the daemon could validate
    // it.
    const { requirementBytesMax } = await import('../../protocol/rules/jobs/requirements.ts')
    if (Buffer.byteLength(where) > requirementBytesMax) {
      throw usageFailure(`--where: expected at most ${requirementBytesMax} bytes`)
    }
  }
  const all = await context.client().call('GET /v1/offers', { query: { where } })
  const rows = args.words.length === 0 ? all : all.filter((row) => args.words.includes(row.site))
  const unknown = args.words.find((word) => !all.some((row) => row.site === word))
  const isList = args.words.length === 0 && where === undefined && !context.json
  const upgrades = isList || unknown !== undefined ? await upgradesOf(context) : []
  if (unknown !== undefined) {
    const upgrade = upgrades.find(({ site }) => site === unknown)
    if (upgrade) throw failure('not_found', `no offer from '${unknown}'; ${upgrade.text}`)
    const known = all.map((row) => row.site).join(', ') || 'none'
    const what = where === undefined ? 'offer' : 'matching offer'
    const hint = "'gridnode sites peers' also lists the members that are down"
    throw failure(
      'not_found',
      `no ${what} from '${unknown}'; sites with ${what}s: ${known}; ${hint}`,
    )
  }
  return printResult(context, rows, () =>
    args.words.length > 0
      ? rows.map((row) => offerText(context, row)).join('\n')
      : offersText(context, rows, where) + upgrades.map(({ text }) => `${text}\n`).join(''),
  )
}

/** [PROTOCOL-1] Returns the sites that have no offer because they use another protocol number. */
async function upgradesOf(context: Context): Promise<{ site: string; text: string }[]> {
  const peers = await context.client().call('GET /v1/peers')
  return peers.flatMap(({ site, problem }) =>
    problem?.reason === 'protocol' ? { site, text: printable(problem.text) } : [],
  )
}

/** The typical width of the list without the names of sites. */
const figuresWidth = 71

function offersText(context: Context, rows: readonly OfferRow[], where?: string): string {
  const { terminal } = context
  if (rows.length === 0) {
    return where === undefined
      ? "no site has a current offer. Run 'gridnode sites peers' to see which sites are connected.\n"
      : 'no offer matches the expression.\n'
  }
  const marked = rows.toSorted(
    (a, b) => Number(b.own) - Number(a.own) || compareBytes(a.site, b.site),
  )
  const reasons = marked
    .flatMap((row) => row.reasons ?? [])
    .map((reason) => `${printable(reason)}\n`)
  const rentals = marked.map((row) => row.rentals && `${row.site} ${rentalsText(row.rentals)}\n`)
  // Users copy the names into --sites, so a narrow terminal omits redundant columns instead.
  const isWide = rows.every(({ site }) => site.length + figuresWidth <= terminal.out.columns())
  const hasNow = isWide || rows.some((row) => row.askedCoreHour !== row.rateCoreHour)
  const legend = [
    ...(rows.some(({ own }) => own) ? ['* this site'] : []),
    'CORE-HOUR: posted price in cr',
    ...(hasNow ? ['NOW: current price'] : []),
  ].join('; ')
  return (
    itemTable(context, marked, [
      { title: 'SITE', shrinkTo: 24, cell: (row) => `${row.site}${row.own ? '*' : ''}` },
      {
        title: 'FREE',
        align: 'right',
        cell: (row) => stateText(row, terminal.nowEpochMs()) ?? String(row.coresFree),
      },
      { title: 'CORES', align: 'right', cell: (row) => String(row.coresTotal) },
      { title: 'MEMORY', align: 'right', cell: (row) => mib(row.memoryMibTotal) },
      { title: 'WAITING', align: 'right', cell: (row) => String(row.tasksQueued) },
      (isWide || rows.some((row) => row.speedPermille !== 1_000)) && {
        title: 'SPEED',
        align: 'right',
        cell: (row) => formatMultiplier(row.speedPermille),
      },
      { title: 'CORE-HOUR', align: 'right', cell: (row) => credits(row.rateCoreHour) },
      hasNow && {
        title: 'NOW',
        align: 'right',
        cell: (row) => credits(row.askedCoreHour),
      },
      { title: 'MAXTIME', align: 'right', cell: (row) => formatDuration(row.walltimeSecondsMax) },
      { title: 'TYPE', shrinkTo: 10, cell: (row) => row.scheduler },
    ]) + [`${legend}\n`, ...rentals, ...reasons].join('')
  )
}

/** Returns the reason why a site receives no work. A drained site offers 0 cores per task. */
function stateText(
  { own, frozen, up, guestsFromEpochMs: from, coresPerTaskMax }: OfferRow,
  nowEpochMs: number,
): string | undefined {
  if (frozen) return 'frozen'
  if (!own && !up) return 'down'
  if (from !== undefined) return `from ${clockText(from, nowEpochMs)}`
  return coresPerTaskMax === 0 ? 'drained' : undefined
}

/** Formats the current price, followed by the posted price if the load factor changes it. */
function currentPrice({ factorPermille }: OfferRow, posted: string): string {
  if (factorPermille === 1_000 || posted === '0') return credits(posted)
  const current = String((BigInt(posted) * BigInt(factorPermille)) / 1_000n)
  return `${credits(current)} (posted ${credits(posted)})`
}

function offerText(context: Context, row: OfferRow): string {
  const { style, terminal } = context
  const facts: (readonly [string, string])[] = [
    [
      'cores',
      `${row.coresFree} free of ${row.coresTotal}, at most ${row.coresPerTaskMax} per task`,
    ],
    [
      'memory',
      `${mib(row.memoryMibFree)} free of ${mib(row.memoryMibTotal)}, at most ` +
        `${mib(row.memoryMibPerTaskMax)} per task`,
    ],
    ...gpuFacts(row),
    ['tasks', `${row.tasksRunning} running, ${row.tasksQueued} pending`],
    ['walltime', `at most ${formatDuration(row.walltimeSecondsMax)}`],
    ...(row.resultsMibMax === undefined
      ? []
      : [['results', `at most ${mib(row.resultsMibMax)} per task`] as const]),
    ...(row.largest ?? []).map(
      ({ cores, memoryMib, walltimeSeconds }) =>
        [
          'max task',
          `${cores} cores, ${mib(memoryMib)}, ${formatDuration(walltimeSeconds)}`,
        ] as const,
    ),
    ['speed', `${formatMultiplier(row.speedPermille)} the reference core`],
    [
      'prices',
      `${currentPrice(row, row.rateTask)} cr per task, ${currentPrice(row, row.rateCoreHour)} cr ` +
        `per core-hour, ${currentPrice(row, row.rateGibHour)} cr per ` +
        `GiB-hour${(row.prices?.length ?? 0) > 1 ? `; full list: gridnode sites prices ${row.site}` : ''}`,
    ],
    ...(row.rentals ? [['rentals', rentalsText(row.rentals)] as const] : []),
    ...dataFacts(row),
    ['scheduler', row.scheduler],
    ['offer', `number ${row.sequence}, expires in ${formatDuration(row.expiresInSeconds)}`],
    ...Object.entries(row.attributes).map(
      ([name, value]) => [attributeName(name), `${value}${meaningOf(name, value, row)}`] as const,
    ),
  ]
  if (row.modules) facts.push(['modules', row.modules.join(' ')])
  else if (Object.keys(row.attributes).some((name) => name.startsWith('software_')))
    facts.push(['modules', 'not listed; the site may have other versions of its software'])
  for (const reason of row.reasons ?? []) facts.push(['note', reason])
  if (row.frozen) facts.push(['evidence', 'proven misbehavior; excluded from auctions'])
  const width = Math.max(...facts.map(([name]) => name.length))
  const state = stateText(row, terminal.nowEpochMs())
  const where = `${row.own ? ' (this site)' : ''}${state === undefined ? '' : ` (${state})`}`
  const lines = facts.map(
    ([name, text]) =>
      `  ${style.dim(name.padEnd(width))}  ` +
      wrap(printable(text), terminal.out.columns() - width - 4).join(`\n${' '.repeat(width + 4)}`),
  )
  return `${style.bold(row.site)}${where}\n${lines.join('\n')}\n`
}

function meaningOf(name: string, value: string | number, { scheduler }: OfferRow): string {
  const meanings: Record<string, string | false> = {
    'additions=1': "jobs get what their home's prologs add",
    'chooses_gpus=1': 'selects a GPU type for jobs that name none',
    'guest_network=private': "guests cannot reach the node's loopback",
    'guest_network=shared': "the account and the site's firewall are the boundary",
    'sandbox=bubblewrap': 'tasks see only software and their own files',
    'sandbox=none':
      traitsOf(scheduler).sandbox === 'none' && 'scheduler.bubblewrap does not isolate tasks',
  }
  const meaning = meanings[`${name}=${value}`]
  return meaning ? ` (${meaning})` : ''
}

function gpuFacts({ gpusTotal, gpusFree = 0, attributes }: OfferRow): [string, string][] {
  if (gpusTotal === undefined) return []
  const models = offeredGpuModels(attributes).join(', ')
  return [['GPUs', `${gpusFree} free of ${gpusTotal}${models === '' ? '' : `: ${models}`}`]]
}

const imageTexts = { none: 'not supported', cpu: 'for tasks without GPUs', gpu: 'for all tasks' }

function dataFacts({ data }: OfferRow): [string, string][] {
  if (!data) return []
  const origins = data.origins.map((one) => (one === 'public' ? 'public HTTPS servers' : one))
  const datasets = data.datasets.map(({ name, version }) => `${name} ${version}`.trim())
  return [
    ['origins', origins.join(', ') || 'none'],
    ['data sets', datasets.join(', ') || 'none'],
    ['cache', formatBytes(data.cacheBytesMax)],
    ['images', imageTexts[data.images]],
  ]
}

function mib(count: number): string {
  return formatBytes(count * 2 ** 20)
}

async function listAttributes(context: Context): Promise<number> {
  const { requirementAttributes } = await import('../../protocol/rules/jobs/requirements.ts')
  const entries = Object.entries(requirementAttributes).filter(
    ([name]) => !renamedAttributes.has(name),
  )
  return printResult(context, requirementAttributes, () =>
    itemTable(context, entries, [
      { title: 'NAME', cell: ([name]) => name },
      { title: 'KIND', cell: ([, { kind }]) => kind },
      { title: 'MEANING', shrinkTo: 20, cell: ([, { help }]) => help },
    ]),
  )
}
