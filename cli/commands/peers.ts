// `gridnode peers`: lists the members of the federation, as this node sees them.

import type { PeerRow } from '../../node/http/api/jobs.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { formatDuration } from '../../protocol/base/units.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes } from '../base/failure.ts'
import { credits, jsonText, plural, printable, table } from '../base/output.ts'
import { warnOfQuarantine } from '../base/quarantine.ts'
import { paintState } from '../jobs/job-text.ts'

export const peers: Command = {
  usage: ['[options]'],
  about:
    'Lists the other sites of the federation: whether they are connected, and what each side ' +
    'may owe the other. A positive balance is owed to this site. The version is - for a ' +
    'site that is too old to send it, or was not connected since the daemon started.',
  options: {
    all: { kind: 'flag', help: 'also retired sites, and closed ones: away, without credit here' },
    addresses: { kind: 'flag', short: 'a', help: 'their addresses and who admitted them, too' },
  },
  examples: [
    ['gridnode peers', 'who is there'],
    ['gridnode peers --addresses', 'and where'],
  ],
  run: runPeers,
}

async function runPeers(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const rows = await context.client().get<readonly PeerRow[]>('/v1/peers')
  await warnOfQuarantine(context)
  const sorted = rows.toSorted((a, b) => compareBytes(a.site, b.site))
  if (json) await terminal.out.write(jsonText(sorted))
  else {
    const shown = args.flag('all') ? sorted : sorted.filter(({ closed }) => !closed)
    const hidden = sorted.length - shown.length
    const more = hidden === 0 ? '' : `and ${plural(hidden, 'closed site')}: --all\n`
    await terminal.out.write(peersText(context, shown, args.flag('addresses')) + more)
  }
  return exitCodes.done
}

function peersText(context: Context, rows: readonly PeerRow[], addresses: boolean): string {
  const { style, terminal } = context
  if (rows.length === 0) {
    return "no other sites yet. 'gridnode invite' makes a token by which one joins.\n"
  }
  let text = table(
    [
      { title: 'SITE', shrinkTo: 10 },
      { title: 'STATE', paint: (word) => paintState(word, style) },
      { title: 'OFFER AGE', align: 'right' },
      { title: 'BALANCE', align: 'right' },
      { title: 'MAY OWE US', align: 'right' },
      { title: 'WE MAY OWE', align: 'right' },
      { title: 'UNSENT', align: 'right' },
      { title: 'VERSION' },
    ],
    rows.map((row) => [
      row.site,
      row.retired ? 'retired' : row.state,
      row.offerAgeSeconds === undefined ? 'none' : formatDuration(row.offerAgeSeconds),
      credits(row.balance),
      credits(row.creditGiven),
      credits(row.creditReceived),
      String(row.undelivered),
      row.version ?? '-',
    ]),
    { width: terminal.out.columns(), style },
  )
  for (const row of rows) {
    if (row.frozen) text += `${row.site}: ${frozenText(row.site)}\n`
    if (row.trouble !== undefined) text += `${row.site}: ${printable(row.trouble)}\n`
    if (addresses) {
      text += `${row.site}: admitted by ${row.admittedBy}\n`
      for (const address of row.addresses) text += `  ${printable(address)}\n`
    }
  }
  return text
}

function frozenText(site: string): string {
  return `there is proof that it lied ('gridnode evidence ${site}'); it gets no new credit`
}
