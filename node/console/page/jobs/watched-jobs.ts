// The jobs for which the user wants a notification when they end. The list is in local storage,
// shared by all tabs of this site. One tab polls, so each job is reported once (ended-jobs.ts).

const watchedJobsMax = 50
/** console-page.tsx searches local storage for this prefix. */
const setting = (): string => `gridnode tell ${new URL('.', location.href).pathname}`

export function watchedJobs(): readonly string[] {
  return (localStorage.getItem(setting()) ?? '').split(' ').filter((job) => job !== '')
}

export function setJobWatched(job: string, isWatched: boolean): void {
  const others = watchedJobs().filter((one) => one !== job)
  const watched = [...others, ...(isWatched ? [job] : [])].slice(-watchedJobsMax)
  if (watched.length === 0) localStorage.removeItem(setting())
  else localStorage.setItem(setting(), watched.join(' '))
}
