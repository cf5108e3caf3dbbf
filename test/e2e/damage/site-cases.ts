// Lists the files of a site, with the remedies that gridnode advises if one has a flipped bit, is empty,
// or is missing. '' means that the site needs none. Each is a regular expression, because the remedy
// may depend on which bit is flipped.

type Cases = Record<string, readonly [flipped: string, empty: string, missing: string]>

const all = (remedy: string) => [remedy, remedy, remedy] as const
const none = all('')
const lostRecords = 'recover|rebuild restore'

export const siteCases: Cases = {
  'db/CURRENT': all('rebuild'),
  'db/MANIFEST-*': all('rebuild'),
  'db/{LOCK,LOG,LOG.old}': none,
  'db.commits': none,
  'ledger.mark': ['rebuild', 'rebuild', ''],
  'ledger.exported': ['', 'rm', ''],
  'db/*.log': [lostRecords, 'recover', 'rebuild restore'],
  'db/*.ldb': [`|rebuild( discard)?|${lostRecords}`, lostRecords, lostRecords],
  'keys/e*/renewal': all('cp'),
  'keys/**/statement.key': all('cp'),
  'keys/**/log.key': all('cp'),
  'keys/**/witness.key': all('cp'),
  'keys/network.key': all('cp'),
  'keys/root.key': ['mv', 'mv', ''],
  'gridnode.toml': ['|cp', 'cp', 'cp'],
  'init-defaults.toml': ['|cp', '', ''],
  'embedded/tranches/*.json': ['rm', 'rm', ''],
  'embedded/records/*.start': none,
  'embedded/records/*.sandbox': none,
  'spool/**/.gridnode/script': none,
  'spool/**/.gridnode/std{out,err}': none,
  'chunks/chunks/**': none,
  'chunks/closed': none,
  'snapshots/*': none,
  'gain/*': none,
  history: none,
  'stay-reasons.json': none,
  'job-defaults': none,
  'templates/*': none,
  'membership.json': none,
  clock: none,
  'damage-check': none,
  'last-backup': none,
  'node.lock/*': none,
}

/** The test's site would not have these. */
export const writtenByHand = {
  history: 'unreadable',
  'stay-reasons.json': '{"days":[]}',
  'job-defaults': '# no options\n',
  'templates/hello.sh': '#!/bin/sh\necho hello\n',
}

const [transient, unread] = ['it exists only during an operation', 'no start reads it']

/** The other entries, and why this test does not damage them. */
export const withoutCase: Record<string, string> = {
  'keys/root.key.away': unread,
  'embedded/records/*': 'the supervisor writes it like the start record',
  'embedded/guests/*': 'it needs guests.cores, so tasks.test.ts damages it separately',
  'spool/**': "it is a task's own data",
  'replaced-*/**': unread,
  'start-failure': unread,
  '{db.opening,db.new,.unfinished,.restoring,join.pending,erasure-pending,people}': transient,
  '{node.sock,admin.sock,console.sock,relay}': 'it is a socket',
  '{db.[0-9]*,leader,standby,forced-takeover}': 'e2e/failover and its model cover it',
  '{slurm,gridnode.d}': 'the code for embedded/ and gridnode.toml reads it',
  '{secrets,usage,own-templates,own-choices}': unread,
  'job-data.json': 'only a site with other places for job data has it',
}
