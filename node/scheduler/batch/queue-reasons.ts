// Tells the operator why the configured queues offer nothing: a queue does not exist, or takes no
// jobs now. Pure.

interface Queue {
  readonly name: string
  readonly usable: boolean
}

const shownMax = 20

/** @param wanted names, separated by commas; without any there is nothing to tell */
export function queueReasons(
  title: string,
  wanted: string | undefined,
  queues: readonly Queue[],
): string[] {
  if (wanted === undefined) return []
  const names = queues.map(({ name }) => name)
  const has =
    names.length === 0
      ? 'it shows no queue'
      : `it has ${names.slice(0, shownMax).join(', ')}${names.length > shownMax ? ' and more' : ''}`
  return wanted.split(',').flatMap((name) => {
    const queue = queues.find((one) => one.name === name)
    if (!queue) return [`${title} has no queue ${name}; ${has}`]
    return queue.usable ? [] : [`${title}'s queue ${name} takes no jobs now`]
  })
}
