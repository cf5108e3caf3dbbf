// How a person wants the pages to look. The site keeps it, because each `gridnode open` has another
// port, and a browser keeps what it knows by port. What this browser has of it counts until the
// site has answered, so that a page that is loaded again does not change its colours.

import { ask, whoNow } from './session.ts'

/** Chosen in this page since it was loaded. */
const chosen = new Map<string, string>()

/** '' where nothing was chosen. */
export function choiceOf(name: string): string {
  return (
    chosen.get(name) ??
    (whoNow()?.choices ? whoNow()!.choices![name] : localStorage.getItem(`gridnode ${name}`)) ??
    ''
  )
}

/** '' takes a choice back. */
export function choose(name: string, value: string): void {
  chosen.set(name, value)
  localStorage.setItem(`gridnode ${name}`, value)
  // An auditor's choices stay in the browser. Nobody loses work when one is not kept.
  if (whoNow()?.choices) void ask('v1/view/choices', { body: { name, value } }).catch(() => {})
}

/** Dates are whole and sums are not rounded: for those who cannot point at them. */
export const isExact = (): boolean => choiceOf('exact') === 'on'

/** Light or dark, else as the system is. */
export function showColors(): void {
  document.documentElement.dataset['colours'] = choiceOf('colours')
}
