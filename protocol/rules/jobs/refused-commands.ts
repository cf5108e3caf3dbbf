// [VAR-2] Defines how the record of a task shows a request that a host's stand-in command has not served.

/** The stand-in looks up its own name below this directory. */
export const refusedDirectory = '/.gridnode-refused'

export const submitCommands = ['sbatch', 'salloc', 'qsub', 'qresub', 'bsub', 'condor_submit']
