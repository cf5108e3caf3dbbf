// Explains to the operator why the configured queues provide no capacity: a queue does not exist or
// is not accepting jobs. Pure.

interface Queue {
  readonly name: string
  readonly usable: boolean
}

const shownMax = 20

/**
 * Returns a message for each unavailable queue.
 *
 * @param configured comma-separated queue names; the result is empty if undefined
 */
export function queueReasons(
  title: string,
  configured: string | undefined,
  queues: readonly Queue[],
): string[] {
  if (configured === undefined) return []
  const names = queues.map(({ name }) => name)
  const has =
    names.length === 0
      ? 'it reports no queues'
      : `it has ${names.slice(0, shownMax).join(', ')}${names.length > shownMax ? ' and more' : ''}`
  return configured.split(',').flatMap((name) => {
    const queue = queues.find((one) => one.name === name)
    if (!queue) return [`${title} has no queue ${name}; ${has}`]
    return queue.usable ? [] : [`${title} queue ${name} is not accepting jobs`]
  })
}
