// A re-export for the HTTP server, which may not import the mesh.
export { keepDescriptorReserve } from '../mesh/descriptor-reserve.ts'
