// Formats an entry of the admin log for display. The log stores commands under their released
// names, which JSON and CSV retain.

const formerUsers = 'people'

/** The standard form of each stored prefix. The first match applies. */
export const standardPrefixes: Readonly<Record<string, string>> = {
  'invite --valid': 'admin invite --expires-in',
  'guests end': 'admin guests cancel',
  [`${formerUsers} forget`]: 'users remove',
  [formerUsers]: 'users',
  ...inGroup('admin', ['invite', 'reload', 'drain', 'undrain', 'backup', 'guests', 'clock']),
  ...inGroup('billing', ['refund', 'topup', 'ledger']),
  ...inGroup('job', ['hold', 'release', 'alter', 'signal', 'suspend', 'resume', 'requeue']),
  ...inGroup('job', ['move', 'purge', 'peek', 'exec', 'shell', 'forward']),
  ...inGroup('sites', ['federation']),
  ...inGroup('account', ['token']),
}

export function adminCommand(stored: string): string {
  const [prefix = '', standard = ''] =
    Object.entries(standardPrefixes).find(([one]) => `${stored} `.startsWith(`${one} `)) ?? []
  return `gridnode ${standard}${stored.slice(prefix.length)}`
}

function inGroup(group: string, names: readonly string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, `${group} ${name}`]))
}
