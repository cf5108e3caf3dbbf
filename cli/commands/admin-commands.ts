// Lists the subcommands of `gridnode admin`, for command-table.ts.

import type { CommandTable } from '../base/command.ts'

export const adminCommands: CommandTable = {
  invite: {
    role: 'administrator',
    summary: 'create an invitation token for a new site',
    load: async () => (await import('./join.ts')).invite,
  },
  probe: {
    role: 'administrator',
    summary: 'run test jobs, and report what the compute nodes lack',
    load: async () => (await import('./daemon/probe.ts')).probe,
  },
  'publish-system': {
    role: 'administrator',
    summary: "let jobs take the compute nodes' system along",
    load: async () => (await import('./daemon/publish-system.ts')).publishSystem,
  },
  reload: {
    role: 'administrator',
    summary: 'reload the configuration',
    load: async () => (await import('./daemon/maintenance.ts')).reload,
  },
  drain: {
    role: 'administrator',
    summary: 'stop accepting new tasks',
    load: async () => (await import('./daemon/maintenance.ts')).drain,
  },
  undrain: {
    role: 'administrator',
    summary: 'resume accepting new tasks',
    load: async () => (await import('./daemon/maintenance.ts')).undrain,
  },
  clock: {
    role: 'administrator',
    summary: "show or confirm the site's time",
    load: async () => (await import('./daemon/clock.ts')).clock,
  },
  backup: {
    role: 'administrator',
    summary: 'back up a running site',
    load: async () => (await import('./daemon/maintenance.ts')).backup,
  },
  restore: {
    role: 'administrator',
    isLocal: true,
    summary: 'restore a site from a backup',
    load: async () => (await import('./ledger/repair.ts')).restore,
  },
  repair: {
    role: 'administrator',
    isLocal: true,
    summary: 'check the database and repair damaged records',
    load: async () => (await import('./daemon/repair-database.ts')).repair,
  },
  stays: {
    role: 'administrator',
    summary: 'list what keeps waiting jobs at this site',
    load: async () => (await import('./daemon/stays.ts')).stays,
  },
  metrics: {
    role: 'administrator',
    summary: 'print metrics in the Prometheus text format',
    load: async () => (await import('./health.ts')).metrics,
  },
  guests: {
    role: 'administrator',
    summary: 'list, cancel or block jobs from other sites',
    load: async () => (await import('./guests.ts')).guests,
  },
}
