// Maps reason codes and site attributes to the names that users read and type. Messages
// between sites, stored records, metrics and JSON use the codes.

export const renamedReasons: ReadonlyMap<string, string> = new Map([
  ['ability', 'missing_feature'],
  ['allowance', 'allocation'],
  ['gave_back', 'tasks_returned'],
  ['licences', 'licenses'],
  ['scheduler_unknown', 'scheduler_down'],
  ['too_dear', 'too_expensive'],
])

export const renamedAttributes: ReadonlyMap<string, string> = new Map([
  ['abilities', 'capabilities'],
  ['licences', 'licenses'],
  ['memory_kept_by', 'memory_enforcement'],
])

/** Returns the name under which `gridnode help reasons` lists a code. */
export function reasonName(code: string): string {
  return renamedReasons.get(code) ?? code
}

/** Returns the name of a reason for use in a sentence, such as `too expensive`. */
export function reasonPhrase(code: string): string {
  return reasonName(code).replaceAll('_', ' ')
}

export function attributeName(published: string): string {
  return renamedAttributes.get(published) ?? published
}
