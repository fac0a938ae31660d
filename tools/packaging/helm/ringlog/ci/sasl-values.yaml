sasl: {enabled: true, existingSecret: ringlog-sasl}
externalAccess: {enabled: true, type: NodePort}
