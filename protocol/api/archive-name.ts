// Derives the name of a job's zip archive, and of the directory in it, from the job's name.

/** Returns a name that Linux, macOS and Windows accept, or the job id if none remains. */
export function archiveName(job: { readonly id: string; readonly name: string }): string {
  const name = job.name
    .replaceAll(/[^\p{L}\p{M}\p{N}._+-]+/gu, '_')
    .replaceAll(/^[._-]+|[._]+$/g, '')
  const isDevice = /^(con|prn|aux|nul|com\d|lpt\d)(\.|$)/i.test(name)
  return name === '' || isDevice ? job.id : name
}
