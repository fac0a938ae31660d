package features

// ClientsTag in a ListConfigResources request holds a text to search for. The response has the matching clients as JSON.
const ClientsTag = 0x53c0
