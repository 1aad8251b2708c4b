// What the log and `status` say about a member with another cluster secret. It cannot report the mismatch itself.

export const secretAdvice = {
  what: "is running, but does not seem to accept this node's cluster secret",
  todo: 'compare the secret files. During a rotation, restart the node that has missed a pass with the --secret-file and --next-secret-file of the other members, and follow the three passes in docs/operate/security.md',
} as const
