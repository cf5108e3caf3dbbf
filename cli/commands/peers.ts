// `gridnode sites peers`: lists the other members of the federation, as seen by the daemon.

import type { PeerRow, PeerTransfer } from '../../protocol/api/jobs.ts'
import { roundedCredits } from '../../protocol/base/amount-text.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { formatBytes, formatDuration, plural } from '../../protocol/base/units.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { itemTable, paintState, printable } from '../base/output.ts'
import { warnOfQuarantine } from '../base/quarantine.ts'

export const peers: Command = {
  usage: ['[options]'],
  about:
    'Lists the other sites of the federation, with their connection state and the credit limit ' +
    'in each direction. "up via SITE" means that SITE relays the link. A positive balance is owed to this site. The version is shown as - if ' +
    'the site has not connected since the daemon started. Below the ' +
    'table are the rate and transport of the last large transfer from and to each site.',
  options: {
    all: {
      kind: 'flag',
      help: 'include retired sites, and closed sites (down and without credit)',
    },
    addresses: { kind: 'flag', short: 'a', help: "also show each site's addresses and sponsor" },
  },
  examples: [
    ['gridnode sites peers', 'list the peers'],
    ['gridnode sites peers --addresses', 'list the peers with their addresses'],
  ],
  run: runPeers,
}

async function runPeers(context: Context): Promise<number> {
  const { args } = context
  const rows = await context.client().call('GET /v1/peers')
  await warnOfQuarantine(context)
  const sorted = rows.toSorted((a, b) => compareBytes(a.site, b.site))
  const shown = args.flag('all') ? sorted : sorted.filter(({ closed }) => !closed)
  const hidden = sorted.length - shown.length
  const more = hidden === 0 ? '' : `and ${plural(hidden, 'closed site')}: --all\n`
  return printResult(
    context,
    sorted,
    () => peersText(context, shown, args.flag('addresses')) + more,
  )
}

function peersText(context: Context, rows: readonly PeerRow[], addresses: boolean): string {
  const { style } = context
  if (rows.length === 0) {
    return "no other sites yet. Run 'gridnode admin invite' to create a token for a new site.\n"
  }
  let text = itemTable(context, rows, [
    { title: 'SITE', shrinkTo: 10, cell: (row) => row.site },
    {
      title: 'STATE',
      paint: (text) => text.replace(/^\S+/, (word) => paintState(word, style)),
      cell: (row) =>
        row.retired ? 'retired' : row.via ? `${row.state} via ${row.via}` : row.state,
    },
    {
      title: 'OFFER AGE',
      align: 'right',
      cell: (row) =>
        row.offerAgeSeconds === undefined ? 'none' : formatDuration(row.offerAgeSeconds),
    },
    { title: 'BALANCE', align: 'right', cell: (row) => roundedCredits(row.balance) },
    { title: 'MAY OWE US', align: 'right', cell: (row) => roundedCredits(row.creditGiven) },
    { title: 'WE MAY OWE', align: 'right', cell: (row) => roundedCredits(row.creditReceived) },
    { title: 'UNSENT', align: 'right', cell: (row) => String(row.undelivered) },
    { title: 'VERSION', cell: (row) => row.version ?? '-' },
  ])
  for (const row of rows) {
    if (row.received) text += `${row.site}: last received ${transferText(row.received)}\n`
    if (row.sent) text += `${row.site}: last sent ${transferText(row.sent)}\n`
    if (row.unreachable) text += `${row.site}: ${printable(row.unreachable.text)}\n`
    if (row.frozen) text += `${row.site}: ${frozenText(row.site)}\n`
    if (row.trouble !== undefined) text += `${row.site}: ${printable(row.trouble)}\n`
    if (addresses) {
      if (row.disconnectedSeconds !== undefined)
        text += `${row.site}: last connected ${formatDuration(row.disconnectedSeconds)} ago\n`
      text += `${row.site}: admitted by ${row.admittedBy}${row.relay ? '; it is a relay' : ''}\n`
      for (const address of [...row.addresses, ...(row.url ? [row.url] : [])])
        text += `  ${printable(address)}\n`
    }
  }
  return text
}

function transferText({ transport, connections, bytesPerSecond }: PeerTransfer): string {
  const how =
    transport === 'striped' ? `striped over ${plural(connections, 'connection')}` : 'single stream'
  return `at ${formatBytes(bytesPerSecond)}/s, ${how}`
}

function frozenText(site: string): string {
  return `proven misbehavior ('gridnode audit evidence ${site}'); no new credit is granted`
}
