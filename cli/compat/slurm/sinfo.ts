// Emulates `sinfo`: shows each site as a node of a single partition.

import type { OfferRow } from '../../../protocol/api/jobs.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes } from '../../base/failure.ts'
import { badUsage, getopt, withVariables, type Parsed } from '../batch/getopt.ts'
import { sitesOfClusters } from './clusters.ts'
import { partitionDefault, sacctTime } from './fields.ts'
import { dateLine } from './queries.ts'

export async function offersOf(context: Context): Promise<readonly OfferRow[]> {
  return context.client().call('GET /v1/offers')
}

export function nodeState(row: OfferRow): string {
  if (!row.up) return 'down'
  if (row.coresTotal === 0 || row.coresPerTaskMax === 0) return 'drained'
  if (row.coresFree === row.coresTotal) return 'idle'
  return row.coresFree === 0 ? 'allocated' : 'mixed'
}

/** Returns `gpu:4`, or `gpu:a100:4` if all GPUs at the site are the same model. */
export function gres({ gpusTotal = 0, attributes: { gpu_model: model } }: OfferRow): string {
  if (gpusTotal === 0) return '(null)'
  return /^[\w.-]+$/.test(String(model ?? '')) ? `gpu:${model}:${gpusTotal}` : `gpu:${gpusTotal}`
}

const sinfoOptions = [
  'noheader h',
  'format o =',
  'Format O =',
  'Node N',
  'long l',
  'partition p =',
  'summarize s',
  'states t =',
  'nodes n =',
  'all a',
  'exact e',
  'responding r',
  'dead d',
  'verbose v',
  'clusters M =',
  'list-reasons R',
]
const shortStates: Readonly<Record<string, string>> = {
  down: 'down',
  drained: 'drain',
  idle: 'idle',
  allocated: 'alloc',
  mixed: 'mix',
}

/** The --format letter, the --Format name, and the heading of each field. */
const fields: readonly (readonly [letter: string, name: string, title: string])[] = [
  ['P', 'Partition', 'PARTITION'],
  ['R', 'PartitionName', 'PARTITION'],
  ['a', 'Available', 'AVAIL'],
  ['l', 'Time', 'TIMELIMIT'],
  ['L', 'DefaultTime', 'DEFAULTTIME'],
  ['D', 'Nodes', 'NODES'],
  ['t', 'StateCompact', 'STATE'],
  ['T', 'StateLong', 'STATE'],
  ['N', 'NodeList', 'NODELIST'],
  ['n', 'NodeHost', 'HOSTNAMES'],
  ['o', 'NodeAddr', 'NODE_ADDR'],
  ['c', 'CPUs', 'CPUS'],
  ['C', 'CPUsState', 'CPUS(A/I/O/T)'],
  ['m', 'Memory', 'MEMORY'],
  ['e', 'FreeMem', 'FREE_MEM'],
  ['f', 'Features', 'AVAIL_FEATURES'],
  ['b', 'features_act', 'ACTIVE_FEATURES'],
  ['G', 'Gres', 'GRES'],
  ['s', 'Size', 'JOB_SIZE'],
  ['p', 'PriorityTier', 'PRIO_TIER'],
  ['I', 'PriorityJobFactor', 'PRIO_JOB_FACTOR'],
  ['A', 'NodeAI', 'NODES(A/I)'],
  ['F', 'NodeAIOT', 'NODES(A/I/O/T)'],
  ['g', 'Groups', 'GROUPS'],
  ['h', 'OverSubscribe', 'OVERSUBSCRIBE'],
  ['r', 'Root', 'ROOT'],
  ['O', 'CPUsLoad', 'CPU_LOAD'],
  ['E', 'Reason', 'REASON'],
  ['u', 'User', 'USER'],
  ['U', 'UserLong', 'USER'],
  ['H', 'Timestamp', 'TIMESTAMP'],
  ['w', 'Weight', 'WEIGHT'],
  ['d', 'Disk', 'TMP_DISK'],
  ['X', 'Sockets', 'SOCKETS'],
  ['Y', 'Cores', 'CORES'],
  ['Z', 'Threads', 'THREADS'],
  ['z', 'SocketCoreThread', 'S:C:T'],
  ['M', 'PreemptMode', 'PREEMPT_MODE'],
  ['B', 'MaxCPUsPerNode', 'MAX_CPUS_PER_NODE'],
  ['v', 'Version', 'VERSION'],
  ['V', 'Cluster', 'CLUSTER'],
  ['S', 'AllocNodes', 'ALLOCNODES'],
  ['i', 'Reservation', 'RESERVATION'],
  // Slurm has no letters for these.
  ['j', 'AllocMem', 'ALLOCMEM'],
  ['k', 'GresUsed', 'GRES_USED'],
]

export async function sinfo(context: Context, args: readonly string[]): Promise<number> {
  const typed = getopt(args, { command: 'sinfo', options: sinfoOptions })
  const parsed =
    typed.has('Format') || typed.has('format') || typed.has('summarize')
      ? typed
      : withVariables(typed, context.terminal.env, { SINFO_FORMAT: 'format' })
  const partitions = parsed.value('partition')?.split(',')
  const states = parsed.value('states')?.toLowerCase().split(',')
  const names = parsed.value('nodes')?.split(',')
  const sites: readonly string[] | undefined = await sitesOfClusters(
    context,
    'sinfo',
    parsed.value('clusters'),
  )
  const offers = (await offersOf(context)).filter((row) => {
    const state = nodeState(row)
    return (
      (!partitions || partitions.includes(partitionDefault)) &&
      (!names || names.includes(row.site)) &&
      (!sites || sites.includes(row.site)) &&
      (!states || states.some((one) => one === state || one === shortStates[state])) &&
      (!parsed.has('list-reasons') || reasonOf(row) !== 'none') &&
      (!parsed.has('dead') || !row.up) &&
      (!parsed.has('responding') || row.up)
    )
  })
  const isSummary = parsed.has('summarize')
  const format = parsed.has('Format')
    ? longFormat(parsed.value('Format')!)
    : (parsed.value('format') ?? defaultFormat(parsed, offers))
  // As in Slurm, if GRES is shown, nodes share a line only if their GRES is the same.
  const hasGres = /%\.?-?\d*G/.test(format)
  const groups = Map.groupBy(offers, (row) =>
    isSummary
      ? ''
      : parsed.has('Node')
        ? row.site
        : `${nodeState(row)} ${hasGres ? gres(row) : ''}`,
  )
  const print = (cells: Readonly<Record<string, string>>): string =>
    format
      .replace(/%(\.?)(-?\d*)([A-Za-z])/g, (_, right, width: string, letter: string) => {
        const text = cells[letter] ?? 'N/A'
        const size = Math.abs(Number(width))
        if (size === 0) return text
        const cut = letter === 'N' ? text : text.slice(0, size)
        return right === '.' ? cut.padStart(size) : cut.padEnd(size)
      })
      .trimEnd()
  const titles = Object.fromEntries(fields.map(([letter, , title]) => [letter, title]))
  const lines = [...(parsed.has('noheader') ? [] : [titles]), ...[...groups.values()].map(cellsOf)]
  const date =
    parsed.has('long') && !parsed.has('noheader')
      ? `${dateLine(context.terminal.nowEpochMs())}\n`
      : ''
  await context.terminal.out.write(date + lines.map((cells) => `${print(cells)}\n`).join(''))
  return exitCodes.done
}

function defaultFormat({ has }: Parsed, offers: readonly OfferRow[]): string {
  if (has('summarize')) return '%9P %.5a %.10l %.16F %N'
  if (has('list-reasons')) return has('long') ? '%20E %12U %19H %6t %N' : '%20E %9u %19H %N'
  if (has('Node')) {
    const nodes = `%${Math.max(9, ...offers.map(({ site }) => site.length))}N %.6D %.9P`
    return has('long') ? `${nodes} %.11T %4c %.8z %.6m %.8d %.6w %.8f %20E` : `${nodes} %6t`
  }
  return has('long')
    ? '%9P %.5a %.10l %.10s %.4r %.8h %.10g %.6D %.11T %N'
    : '%9P %.5a %.10l %.6D %.6t %N'
}

function reasonOf(row: OfferRow): string {
  const state = nodeState(row)
  return state === 'down' ? 'Not responding' : state === 'drained' ? 'No cores offered' : 'none'
}

/** Converts a --Format value such as `partition:20,nodes:.6` to a --format string. */
function longFormat(text: string): string {
  return text
    .split(',')
    .filter((word) => word.trim() !== '')
    .map((word) => {
      const [, name = '', right = '', width, end = ''] = /^\s*([^:]*)(?::(\.?)(\d*)([^]*))?$/.exec(
        word,
      )!
      const field = fields.find(([, one]) => one.toLowerCase() === name.toLowerCase())
      if (!field) throw badUsage('sinfo', `Invalid node format specification: ${name}`)
      return `%${right}${width ?? '20'}${field[0]}${end}`
    })
    .join('')
}

function cellsOf(rows: readonly OfferRow[]): Readonly<Record<string, string>> {
  const [first] = rows
  const sum = (of: (row: OfferRow) => number): number =>
    rows.reduce((total, row) => total + of(row), 0)
  const total = sum((row) => row.coresTotal)
  const down = sum((row) => (row.up ? 0 : row.coresTotal))
  const free = sum((row) => (row.up ? row.coresFree : 0))
  const nodes = (...states: readonly string[]): number =>
    rows.filter((row) => states.includes(nodeState(row))).length
  const [busy, idle, out] = [nodes('allocated', 'mixed'), nodes('idle'), nodes('down', 'drained')]
  const { coresTotal, coresPerTaskMax, gpusTotal = 0, gpusFree = 0 } = first!
  const sites = rows.map(({ site }) => site).join(',')
  return {
    P: `${partitionDefault}*`,
    R: partitionDefault,
    a: 'up',
    L: 'n/a',
    l: sacctTime(Math.max(...rows.map((row) => row.walltimeSecondsMax))),
    D: String(rows.length),
    t: shortStates[nodeState(first!)]!,
    T: nodeState(first!),
    N: sites,
    n: sites,
    o: sites,
    c: String(first!.coresTotal),
    C: `${total - free - down}/${free}/${down}/${total}`,
    m: String(first!.memoryMibTotal),
    e: String(first!.memoryMibFree),
    f: '(null)',
    b: '(null)',
    G: gres(first!),
    s: '1-infinite',
    p: '1',
    I: '1',
    A: `${busy}/${idle}`,
    F: `${busy}/${idle}/${out}/${rows.length}`,
    g: 'all',
    h: 'NO',
    r: 'no',
    E: reasonOf(first!),
    u: 'Unknown',
    U: 'Unknown',
    H: 'Unknown',
    w: '1',
    d: '0',
    X: '1',
    Y: String(first!.coresTotal),
    Z: '1',
    z: `1:${first!.coresTotal}:1`,
    M: 'OFF',
    V: 'gridnode',
    S: 'all',
    i: '',
    B: coresPerTaskMax > 0 && coresPerTaskMax < coresTotal ? String(coresPerTaskMax) : 'UNLIMITED',
    j: String(Math.max(0, first!.memoryMibTotal - first!.memoryMibFree)),
    k: gres(first!).replace(/\d+$/, String(gpusTotal - gpusFree)),
  }
}
