// The jobs whose end a person wants to be told of, kept in the browser for all its pages of this
// site. One of them looks, so each end is told once (ended-jobs.ts).

const constraintsMax = 50
/** Pages look for what begins so (console-page.ts). */
const setting = (): string => `gridnode tell ${new URL('.', location.href).pathname}`

export function wishedEnds(): readonly string[] {
  return (localStorage.getItem(setting()) ?? '').split(' ').filter((job) => job !== '')
}

export function constraintEnd(job: string, isWished: boolean): void {
  const others = wishedEnds().filter((one) => one !== job)
  const wished = [...others, ...(isWished ? [job] : [])].slice(-constraintsMax)
  if (wished.length === 0) localStorage.removeItem(setting())
  else localStorage.setItem(setting(), wished.join(' '))
}
